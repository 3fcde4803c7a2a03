# A job for Sidekiq. As a program, it lets a worker add a number to a total.
require 'sidekiq'

address = { url: "redis://127.0.0.1:#{ENV['PORT']}" }
Sidekiq.configure_server { |config| config.redis = address }
Sidekiq.configure_client { |config| config.redis = address }

class Add
  include Sidekiq::Worker
  def perform(amount) = Sidekiq.redis { |db| db.incrby('total', amount) }
end

Add.perform_async(ARGV[0].to_i) if __FILE__ == $PROGRAM_NAME
