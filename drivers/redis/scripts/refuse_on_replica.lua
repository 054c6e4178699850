-- Included before a script reports that a claim or a generation is gone. A replica may only be behind, such as
-- the old master after a switchover, so it returns READONLY instead. This write changes nothing.

local reply = redis.pcall('SETRANGE', KEYS[1], 0, '')
if type(reply) == 'table' and string.find(reply.err, 'READONLY', 1, true) then
  return reply
end
