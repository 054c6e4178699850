-- Notes in the record of a key that it has a finished step. ARGV: the generation, 1 if the step is kept for as
-- long as the key. Returns OK, or REFUSED if the generation has ended.

if is == 0 or generation ~= ARGV[1] + 0 or state == COMPLETED then
  -- include refuse_on_replica.lua
  return {REFUSED}
end
local before = flags
flags = bit.bor(flags, HAS_STEPS)
if ARGV[2] ~= '1' then
  flags = bit.band(flags, bit.bnot(STEPS_KEPT))
end
if flags == before then
  return {OK}
end
local rest = string.sub(raw, HEAD + 1, HEAD + fingerprint_length + owner_length)
-- include write.lua
-- include write_despite_oom.lua
return {OK}
