-- Ends a script whose token doesn't hold the claim.

-- include refuse_on_replica.lua
return {LOST}
