-- Returns 1 if the key has a record of the first format (see firstformat.lua), and otherwise 0.
local raw = redis.pcall('GET', KEYS[1])
if type(raw) == 'string' and string.sub(raw, 17, 20) == '\0\0\0\1' and string.sub(raw, 1, 5) == 'idem\1' then
  return 1
elseif type(raw) == 'table' and not string.find(raw.err, 'WRONGTYPE', 1, true) then
  return raw
end
return 0
