-- ARGV[1]: token, state, format, retention and tombstone, packed. ARGV[2]: the outcome. For an uncertain
-- record, ARGV[3] is 1 if the function is unfinished, and ARGV[4] is 1 if it has not begun.
-- Returns the time if the record was completed now. If it had an input or steps, returns OK, the time and
-- the head of the record before the change. If it was completed before with this token, returns ALREADY,
-- the time, the end of the retention and the time of the completion.

local owner, ends_as, new_format, new_retention, new_tombstone = struct.unpack('>c16BI4i8i8', ARGV[1])
if not raw or token ~= owner or state == RELEASED then
  -- include lost.lua
elseif state ~= CLAIMED then
  return {ALREADY, now, end_at + kept, end_at}
end
local indexed = input ~= '' or flags >= HAS_STEPS
if ends_as == COMPLETED then
  flags, input = flags % 2, '' -- only TOOK_OVER stays
else
  if ARGV[3] == '1' then
    flags = bit.bor(flags, RECONCILE)
  end
  if ARGV[4] == '1' then
    -- include uncount.lua
  end
end
state, end_at = ends_as, now
format, retention, tombstone = new_format, new_retention, new_tombstone
local rest = string.sub(raw, HEAD + 1, HEAD + fingerprint_length + owner_length) .. ARGV[2]
-- include write.lua
-- include write_despite_oom.lua
if indexed then
  return {OK, now, string.sub(raw, 1, HEAD)}
end
return now
