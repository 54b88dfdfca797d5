# Ruby's gRPC. See the script `run`.
require 'grpc'

address, *files = ARGV
authority, certificate, key = files.map { |name| File.read(name) }
credentials = files.empty? ? :this_channel_is_insecure : GRPC::Core::ChannelCredentials.new(authority, key, certificate)
stub = GRPC::ClientStub.new(address, credentials)
bytes = ->(message) { message.b }
call = ->(method, message) { stub.request_response("/etcdserverpb.#{method}", message, bytes, bytes) }
stream = lambda do |method|
  requests = Queue.new
  responses = Queue.new
  all = Enumerator.produce { requests.pop }
  Thread.new { stub.bidi_streamer("/etcdserverpb.#{method}", all, bytes, bytes) { |it| responses << it } }
  [requests, responses]
end

watch, events = stream.call('Watch/Watch')
watch << "\x0a\x03\x0a\x01k"
events.pop
renew, renewals = stream.call('Lease/LeaseKeepAlive')
{ 5 => "\x05", 20_000 => "\xa0\x9c\x01", 1_000_000 => "\xc0\x84\x3d" }.each do |length, varint|
  value = varint.b + ('r' * length)
  call.call('KV/Put', "\x0a\x01k\x12".b + value)
  raise 'the value has changed' unless call.call('KV/Range', "\x0a\x01k").include?(value)
  raise 'the event is wrong' unless events.pop.end_with?(value)

  renew << "\x08\x07"
  raise 'the lease is not renewed' unless renewals.pop.end_with?("\x10\x07\x18\x64")
end
# Its streams would keep the process alive.
exit!(0)
