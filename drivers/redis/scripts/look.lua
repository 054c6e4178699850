-- ARGV[1], if given: how many bytes of the outcome or of the input are wanted.
-- Returns the present state (0: none), the time, the end of the state, and the record.

if raw and ARGV[1] then
  raw = string.sub(raw, 1, HEAD + fingerprint_length + owner_length + ARGV[1])
end
return {is, now, till, raw or ''}
