// grpc++, on which etcd's clients for C++ are built. See the script `run`.
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/grpcpp.h>

#include <cstdlib>
#include <fstream>
#include <iostream>
#include <iterator>
#include <string>
#include <utility>
#include <vector>

namespace {

void Expect(bool holds, const char* what) {
  if (holds) return;
  std::cerr << "failed: " << what << '\n';
  std::_Exit(1);
}

std::string ReadFile(const char* path) {
  std::ifstream file(path);
  return {std::istreambuf_iterator<char>(file), {}};
}

// A call of any kind, one step at a time.
class Call {
 public:
  Call(grpc::GenericStub& stub, const std::string& method)
      : stream_(stub.PrepareCall(&context_, "/etcdserverpb." + method, &queue_)) {
    stream_->StartCall(this);
    Await("the start of a call");
  }

  void Send(const std::string& message) {
    grpc::Slice slice(message);
    stream_->Write(grpc::ByteBuffer(&slice, 1), this);
    Await("a request");
  }

  std::string Receive() {
    grpc::ByteBuffer buffer;
    stream_->Read(&buffer, this);
    Await("a response");
    grpc::Slice slice;
    Expect(buffer.DumpToSingleSlice(&slice).ok(), "the bytes of a response");
    return {slice.begin(), slice.end()};
  }

  std::string Unary(const std::string& message) {
    Send(message);
    stream_->WritesDone(this);
    Await("the end of the requests");
    std::string response = Receive();
    grpc::Status status;
    stream_->Finish(&status, this);
    Await("the end of a call");
    Expect(status.ok(), "the status");
    return response;
  }

 private:
  void Await(const char* what) {
    void* tag = nullptr;
    bool is_done = false;
    Expect(queue_.Next(&tag, &is_done) && is_done, what);
  }

  grpc::CompletionQueue queue_;
  grpc::ClientContext context_;
  std::unique_ptr<grpc::GenericClientAsyncReaderWriter> stream_;
};

}  // namespace

int main(int count, char** args) {
  auto credentials = count > 2
                         ? grpc::SslCredentials({ReadFile(args[2]), ReadFile(args[4]), ReadFile(args[3])})
                         : grpc::InsecureChannelCredentials();
  grpc::GenericStub stub(grpc::CreateChannel(args[1], credentials));
  Call watch(stub, "Watch/Watch"), renewals(stub, "Lease/LeaseKeepAlive");
  watch.Send("\x0a\x03\x0a\x01k");
  watch.Receive();
  const std::vector<std::pair<size_t, std::string>> lengths = {
      {5, "\x05"}, {20'000, "\xa0\x9c\x01"}, {1'000'000, "\xc0\x84\x3d"}};
  for (const auto& [length, varint] : lengths) {
    const std::string value = varint + std::string(length, 'c');
    Call(stub, "KV/Put").Unary("\x0a\x01k\x12" + value);
    Expect(Call(stub, "KV/Range").Unary("\x0a\x01k").find(value) != std::string::npos, "the value");
    Expect(watch.Receive().ends_with(value), "the event");
    renewals.Send("\x08\x07");
    Expect(renewals.Receive().ends_with("\x10\x07\x18\x64"), "the renewal");
  }
  // The streams are still open.
  std::_Exit(0);
}
