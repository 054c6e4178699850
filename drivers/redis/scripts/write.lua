-- Included where a script writes the record. rest contains the fingerprint, the owner and the outcome, but
-- not the input. This is not a function, because Lua would create it again in each run.

-- stays is how long the server keeps the record after end_at. gone is the time at which it may delete the
-- record.
local stays = FENCE_MEMORY
if retention == FOREVER or tombstone == FOREVER or input ~= '' and state == CLAIMED and on_lapse == TAKE_OVER then
  stays = NEVER
elseif retention + tombstone > stays then
  stays = retention + tombstone
end
local gone = end_at + stays
local record = struct.pack(LAYOUT, 'idem', input == '' and 1 or 2, state, on_lapse, guarantee, flags, fingerprint_length, attempt, format,
  token, fence, generation, claimed_at, end_at, retention, tombstone, owner_length) .. rest .. input
local written
if gone >= NEVER then
  written = redis.pcall('SET', KEYS[1], record)
else
  gone = math.ceil(gone / 1000) -- PXAT takes milliseconds
  written = redis.pcall('SET', KEYS[1], record, 'PXAT', gone)
end
