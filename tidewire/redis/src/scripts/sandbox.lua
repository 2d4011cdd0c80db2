-- Builds the environment that scripts run in. It runs once for each interpreter.
--
-- Scripts reach only what is listed in `globals`, and only through read-only views, so one script leaves nothing behind
-- for the next. The budget is checked between Lua instructions. Every C function that could catch its error, or run for
-- a long time, is therefore wrapped or replaced here.

local helpers, patterns, redis, cjson, cmsgpack, struct, bit, check_interval = ...

local caught, charge, fail, is_stopped = helpers.caught, helpers.charge, helpers.fail, helpers.is_stopped
local collectgarbage, error, pcall, rawget, rawset = collectgarbage, error, pcall, rawget, rawset
local select, tonumber, type, unpack, xpcall = select, tonumber, type, unpack, xpcall
local concat, insert, remove, sort = table.concat, table.insert, table.remove, table.sort
local create, resume, rep, sub = coroutine.create, coroutine.resume, string.rep, string.sub

-- Incremental collection falls behind a script that makes large strings, whose garbage would then fill its memory.
collectgarbage("setstepmul", 0)
collectgarbage("setpause", 150)

-- Read-only views

local READ_ONLY = "Attempt to modify a readonly table"
local is_view = {}

local function view_of(contents)
  local view = setmetatable({}, { __index = contents, __newindex = function() fail(READ_ONLY) end, __metatable = false })
  is_view[view] = true
  return view
end

local function guarded_rawset(target, ...)
  if is_view[target] then error(READ_ONLY, 0) end
  return rawset(target, ...)
end

local function guarded_setmetatable(target, ...)
  if is_view[target] then error(READ_ONLY, 0) end
  return setmetatable(target, ...)
end

-- Catching errors. `caught` raises the error again if the script has been stopped.

local function settle(ok, ...)
  if ok then return ok, ... end
  return false, caught((...))
end

-- As in Redis 7.0, `pcall` returns the text of an error reply.
local function settle_as_text(ok, ...)
  if ok then return ok, ... end
  local problem = caught((...))
  return false, type(problem) == "table" and rawget(problem, "err") or problem
end

local function guarded_pcall(...)
  return settle_as_text(pcall(...))
end

local function guarded_xpcall(body, handler)
  return settle(xpcall(body, function(problem)
    -- Lua counts no instructions in the handler of an error that the counting itself raised.
    if is_stopped() then return problem end
    return handler(caught(problem))
  end))
end

function coroutine.create(body)
  -- A coroutine has its own instruction counter, and may end before its first check.
  charge(check_interval)
  return create(body)
end

function coroutine.resume(...)
  return settle(resume(...))
end

local function results_of(ok, ...)
  if ok then return ... end
  error(caught((...)), 0)
end

function coroutine.wrap(body)
  local thread = coroutine.create(body)
  return function(...) return results_of(resume(thread, ...)) end
end

-- Tables

-- The C functions convert positions to 32 bits, so larger ones would wrap around.
local function position_of(value)
  local position = tonumber(value)
  if not (position and position > -2 ^ 31 and position < 2 ^ 31) then fail("the position is not a number in range") end
  return position
end

local function charge_for_shift(list, position)
  local moved = type(list) == "table" and #list - position_of(position) or 0
  if moved > 64 then charge(moved / 64) end
end

function table.insert(list, ...)
  if is_view[list] then error(READ_ONLY, 0) end
  if select("#", ...) == 2 then charge_for_shift(list, (...)) end
  insert(list, ...)
end

function table.remove(list, position)
  if position ~= nil then charge_for_shift(list, position) end
  return remove(list, position)
end

-- Each comparison runs Lua instructions, so that it is counted.
function table.sort(list, is_less)
  sort(list, is_less and function(a, b) return is_less(a, b) end or function(a, b) return a < b end)
end

table.foreach, table.foreachi, table.setn = nil, nil, nil

local function guarded_unpack(list, first, last)
  if first ~= nil and position_of(last or #list) - position_of(first) > 2 ^ 20 then fail("too many results to unpack") end
  return unpack(list, first, last)
end

-- Strings

local search, substitute = patterns.search, patterns.gsub
string.find, string.match, string.dump, string.gfind = patterns.find, patterns.match, nil, nil

function string.rep(text, count)
  -- Repeating nothing takes time, but no memory.
  return rep(text, text == "" and 0 or count)
end

function string.gmatch(text, pattern)
  local from = 1
  local function advance(first, last, ...)
    if not first then return end
    from = (last < first and first or last) + 1
    return ...
  end
  return function() return advance(search(text, pattern, from, false)) end
end

function string.gsub(text, pattern, replacement, limit)
  local kind = type(replacement)
  if kind ~= "function" and kind ~= "table" then return substitute(text, pattern, replacement, limit) end
  local parts, count, from, uncopied = {}, 0, 1, 1
  local function replace(first, last, ...)
    if not first then return false end
    local value
    if kind == "table" then value = replacement[(...)] else value = replacement(...) end
    if value then
      if type(value) ~= "string" and type(value) ~= "number" then
        fail("invalid replacement value (a " .. type(value) .. ")")
      end
      parts[#parts + 1] = sub(text, uncopied, first - 1)
      parts[#parts + 1] = value
      uncopied = last + 1
    end
    count, from = count + 1, (last < first and first or last) + 1
    return true
  end
  limit = math.min(tonumber(limit) or math.huge, sub(pattern, 1, 1) == "^" and 1 or math.huge)
  while count + 1 <= limit and replace(search(text, pattern, from, true)) do end
  parts[#parts + 1] = sub(text, uncopied)
  return concat(parts), count
end

-- The environment

math.random, math.randomseed = helpers.random, helpers.randomseed

redis.LOG_DEBUG, redis.LOG_VERBOSE, redis.LOG_NOTICE, redis.LOG_WARNING = 0, 1, 2, 3
redis.REDIS_VERSION, redis.REDIS_VERSION_NUM = "7.0.0", 0x070000

-- Older scripts call this to have their writes replicated instead of their source, which is always the case.
function redis.replicate_commands()
  return true
end

-- The collector's settings would outlast the script, so they cannot be changed.
local function guarded_collectgarbage(option)
  if option == "count" then return collectgarbage("count") end
  if option == nil or option == "collect" then
    charge(collectgarbage("count"))
    collectgarbage()
  end
  return 0
end

local globals = {
  _VERSION = _VERSION, assert = assert, error = error, getmetatable = getmetatable, ipairs = ipairs, next = next,
  pairs = pairs, rawequal = rawequal, rawget = rawget, select = select, tonumber = tonumber, tostring = tostring,
  type = type,
  collectgarbage = guarded_collectgarbage, pcall = guarded_pcall, rawset = guarded_rawset,
  setmetatable = guarded_setmetatable, unpack = guarded_unpack, xpcall = guarded_xpcall,
  cjson = view_of(cjson), coroutine = view_of(coroutine), math = view_of(math), redis = view_of(redis),
  string = view_of(string), table = view_of(table), bit = view_of(bit), cmsgpack = view_of(cmsgpack),
  struct = view_of(struct),
}
globals._G = view_of(globals)
getmetatable("").__metatable = view_of({ __index = globals.string })
setmetatable(globals, {
  __index = function(_, name)
    fail("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'")
  end,
})

local error_line

local function note_line(problem)
  error_line = helpers.current_line()
  return problem
end

-- Returns the script's result, or its error and the line of that.
local function run(script, keys, arguments, call, protected_call)
  globals.KEYS, globals.ARGV, redis.call, redis.pcall, error_line = keys, arguments, call, protected_call, 1
  local ok, result = xpcall(script, note_line)
  globals.KEYS, globals.ARGV = nil, nil
  if ok then return result end
  result = caught(result)
  if type(result) ~= "table" then
    -- A position in this file would mean nothing to the script's author.
    return "ERR " .. substitute(tostring(result), "^library:%d+:", "user_script:" .. error_line .. ":"), error_line
  end
  result = rawget(result, "err")
  return type(result) == "string" and result or "ERR unknown error", error_line
end

return globals._G, run
