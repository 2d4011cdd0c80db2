# Uses the cache store of Rails as an application does. The store logs errors instead of raising them.
require "logger"
require "active_support"
require "active_support/cache"
require "active_support/cache/redis_cache_store"

def equal(actual, expected)
  raise "expected #{expected.inspect}, got #{actual.inspect}" unless actual == expected
end

ActiveSupport::Cache::Store.logger = Logger.new($stderr, level: :error)
cache = ActiveSupport::Cache::RedisCacheStore.new(url: ENV.fetch("REDIS_URL"), namespace: "shop", read_timeout: 30)
equal([1, 2].map { |version| cache.fetch("page", expires_in: 600) { version } }, [1, 1])
equal([1, 2].map { |owner| !!cache.write("once", owner, unless_exist: true, expires_in: 600) }, [true, false])
cache.write_multi({ "one" => 1, "two" => [2] })
equal(cache.read_multi("one", "two", "three"), { "one" => 1, "two" => [2] })
equal([cache.increment("views", 5, expires_in: 600), cache.decrement("views")], [5, 4])
cache.clear
equal(cache.exist?("page"), false)
