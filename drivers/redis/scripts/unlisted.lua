-- Notes in the record of a key that one of its steps began without being listed. ARGV[1]: the generation.

local BEGUN_STEPS_KEPT = 64 -- see record.go

if is == 0 or generation ~= ARGV[1] + 0 or state == COMPLETED or bit.band(flags, BEGUN_STEPS_KEPT) == 0 then
  return {OK}
end
flags = flags - BEGUN_STEPS_KEPT
local rest = string.sub(raw, HEAD + 1, HEAD + fingerprint_length + owner_length)
-- include write.lua
-- include write_despite_oom.lua
return {OK}
