// grpc-java. See the script `run`.

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import io.grpc.*;
import io.grpc.stub.BlockingClientCall;
import io.grpc.stub.ClientCalls;
import java.io.*;
import java.util.Map;

class Client implements MethodDescriptor.Marshaller<String> {
  public InputStream stream(String text) {
    return new ByteArrayInputStream(text.getBytes(ISO_8859_1));
  }

  public String parse(InputStream bytes) {
    try {
      return new String(bytes.readAllBytes(), ISO_8859_1);
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }

  static MethodDescriptor<String, String> method(String name, MethodDescriptor.MethodType type) {
    var builder = MethodDescriptor.newBuilder(new Client(), new Client());
    return builder.setType(type).setFullMethodName("etcdserverpb." + name).build();
  }

  static String call(Channel channel, String name, String request) {
    var method = method(name, MethodDescriptor.MethodType.UNARY);
    return ClientCalls.blockingUnaryCall(channel, method, CallOptions.DEFAULT, request);
  }

  static BlockingClientCall<String, String> open(Channel channel, String name) {
    var method = method(name, MethodDescriptor.MethodType.BIDI_STREAMING);
    return ClientCalls.blockingBidiStreamingCall(channel, method, CallOptions.DEFAULT);
  }

  static void check(boolean holds) {
    if (!holds) throw new AssertionError();
  }

  public static void main(String[] args) throws Exception {
    ChannelCredentials credentials = InsecureChannelCredentials.create();
    if (args.length > 1) {
      var tls = TlsChannelCredentials.newBuilder().trustManager(new File(args[1]));
      credentials = tls.keyManager(new File(args[2]), new File(args[3])).build();
    }
    var channel = Grpc.newChannelBuilder(args[0], credentials).build();
    var watch = open(channel, "Watch/Watch");
    watch.write("\n\3\n\1k");
    watch.read();
    var renew = open(channel, "Lease/LeaseKeepAlive");
    for (var size : Map.of(5, "\5", 20_000, "\240\234\1", 1_000_000, "\300\204\75").entrySet()) {
      var value = size.getValue() + "j".repeat(size.getKey());
      call(channel, "KV/Put", "\n\1k\22" + value);
      check(call(channel, "KV/Range", "\n\1k").contains(value));
      check(watch.read().endsWith(value));
      renew.write("\10\7");
      check(renew.read().endsWith("\20\7\30\144"));
    }
    channel.shutdownNow();
  }
}
