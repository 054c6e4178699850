-- Looks for due entries in the sorted sets that KEYS names; see idle.go. Returns OK, the server's ID, the first key as
-- it arrived, and a digit for each key, which is 1 if an entry is due. The ID is empty if the server doesn't tell it.

local OK = 10
local clock = redis.call('TIME')
local now = string.format('%.0f', clock[1] * 1000000 + clock[2])
local info = redis.pcall('INFO', 'server')
local server = type(info) == 'string' and string.match(info, 'run_id:(%x+)') or ''

local due = {}
for i, key in ipairs(KEYS) do
  due[i] = #redis.call('ZRANGEBYSCORE', key, '-inf', now, 'LIMIT', 0, 1)
end
return {OK, server, KEYS[1], table.concat(due)}
