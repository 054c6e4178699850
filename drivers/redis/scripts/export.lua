-- Returns OK and the key's value, OK alone if it has none, or CORRUPT if it isn't a string; see exporting.go.

local OK, CORRUPT = 10, 16
local raw = redis.pcall('GET', KEYS[1])
if type(raw) == 'table' then
  return string.find(raw.err, 'WRONGTYPE', 1, true) and {CORRUPT} or raw
end
return raw and {OK, raw} or {OK}
