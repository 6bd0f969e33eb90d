-- Writes a batch atomically, unless its writer has a successor.
--
-- KEYS: the hash with the generation of each writer, and then the keys of the batch.
-- ARGV: the writer, which is empty for a repair, and its generation. Then, for each key, a count and that many
--       values: none to delete the key, one for a string, or the fields and values of a hash.
-- Returns the writer's previous generation, or nil.
local writer, generation = ARGV[1], ARGV[2]
local previous = redis.call('HGET', KEYS[1], writer)
if writer ~= '' then
  if previous and tonumber(previous) > tonumber(generation) then
    return previous
  end
  redis.call('HSET', KEYS[1], writer, generation)
  -- The first generation shows whether the database has been emptied since.
  redis.call('HSETNX', KEYS[1], 'first', generation)
end
local at = 3
for index = 2, #KEYS do
  local count = tonumber(ARGV[at])
  if count == 1 then
    redis.call('SET', KEYS[index], ARGV[at + 1])
  else
    redis.call('DEL', KEYS[index])
    if count > 0 then
      redis.call('HSET', KEYS[index], unpack(ARGV, at + 1, at + count))
    end
  end
  at = at + count + 1
end
return previous
