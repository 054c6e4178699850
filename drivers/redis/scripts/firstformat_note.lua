-- Returns the note that says whether the store was used with the first format, or '' if there is none.
-- ARGV[1], if given, becomes the note, unless that says 'yes'.
local note = redis.call('GET', KEYS[1])
if ARGV[1] and note ~= 'yes' then
  note = ARGV[1]
  redis.call('SET', KEYS[1], note)
end
return note or ''
