-- Comes before complete.lua for a step that's about to lose its expiry. KEYS[2]: its generation's step list.
-- KEYS[3]: the review index. ARGV[3] and ARGV[4]: the step's field and value in the list. ARGV[5]: the generation.
-- Returns REFUSED unless earlier commands put both the list and the generation's review entry on this server.

-- PEXPIRE shows whether the list exists, and unlike EXISTS, it needs no additional permission.
if not redis.call('ZSCORE', KEYS[3], ARGV[5]) or redis.call('PEXPIRE', KEYS[2], FENCE_MEMORY) == 0 then
  return {REFUSED}
end
redis.call('PERSIST', KEYS[2])
redis.call('HSET', KEYS[2], ARGV[3], ARGV[4])
