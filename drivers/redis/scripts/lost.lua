-- Ends a script whose token doesn't hold the claim. A replica may only be behind, such as the old master
-- after a switchover, so it returns READONLY instead, and the request is retried. This write changes nothing.

local reply = redis.pcall('SETRANGE', KEYS[1], 0, '')
if type(reply) == 'table' and string.find(reply.err, 'READONLY', 1, true) then
  return reply
end
return {LOST}
