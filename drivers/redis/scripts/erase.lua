-- Erases the outcome of a record whose retention is over. ARGV[1]: the highest format that may be changed.
-- Returns OK, 1 if there was an outcome, and the head of the record if the key is free. If the record has not
-- expired, returns REFUSED, the time, the end of the state, the state and the fence.

local ERASED = '\0' -- earlier versions refuse a completed record without an outcome

if not raw then
  return {OK, 0}
elseif format > ARGV[1] + 0 then
  return {NEWER}
elseif is ~= 0 and is ~= EXPIRED then
  return {REFUSED, now, till, is, fence}
end

local head = is == 0 and string.sub(raw, 1, HEAD) or ''
local outcome_at = HEAD + fingerprint_length + owner_length + 1
if state ~= COMPLETED or string.sub(raw, outcome_at) == ERASED then
  return {OK, 0, head}
end
local rest = string.sub(raw, HEAD + 1, outcome_at - 1) .. ERASED
-- include write.lua
-- include write_despite_oom.lua
return {OK, 1, head}
