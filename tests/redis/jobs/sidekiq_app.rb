# The jobs of frameworks.py in Sidekiq. Run as a program, it enqueues those that it is given.
require "sidekiq"

def record(event, name)
  File.write("events", "#{event} #{name} #{Time.now.to_f}\n", mode: "a")
end

class Job
  include Sidekiq::Worker
  sidekiq_options retry: 2
  sidekiq_retry_in { 1 }

  def perform(name)
    hangs = File.exist?("hang")
    record("start", name)
    sleep 600 if hangs
    raise "x" * 5000 if name == "failing" || (name == "retried" && File.read("events").scan("start retried").size < 3)

    record("done", name)
  end
end

Sidekiq.options[:poll_interval_average] = 1
unless Sidekiq.server?
  ARGV.each do |name|
    record("queued", name)
    name == "delayed" ? Job.perform_in(3, name) : Job.perform_async(name)
  end
end
