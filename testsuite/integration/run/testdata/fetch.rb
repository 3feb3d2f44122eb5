# Fetches URLs with Mechanize, and prints the bodies.
require 'mechanize'

agent = Mechanize.new
agent.set_proxy(ENV['https_proxy'], nil)
ARGV.each do |url|
  puts agent.get(url).body
rescue Mechanize::ResponseCodeError => e
  puts e.response_code
end
