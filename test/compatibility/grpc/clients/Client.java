import static io.grpc.CallOptions.DEFAULT;
import static io.grpc.stub.ClientCalls.asyncBidiStreamingCall;
import static io.grpc.stub.ClientCalls.blockingUnaryCall;
import static io.grpc.stub.ClientCalls.futureUnaryCall;

import io.grpc.ManagedChannel;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.grpc.netty.shaded.io.grpc.netty.NettyChannelBuilder;
import io.grpc.stub.StreamObserver;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;

/** Tests Java's Netty transport, and prints a line for each check that passes. Argument: the port. */
public class Client {
  private static final MethodDescriptor.Marshaller<byte[]> PLAIN =
      new MethodDescriptor.Marshaller<>() {
        @Override
        public InputStream stream(byte[] message) {
          return new ByteArrayInputStream(message);
        }

        @Override
        public byte[] parse(InputStream stream) {
          try {
            return stream.readAllBytes();
          } catch (IOException error) {
            throw new UncheckedIOException(error);
          }
        }
      };

  private static MethodDescriptor<byte[], byte[]> method(MethodDescriptor.MethodType type, String name) {
    return MethodDescriptor.newBuilder(PLAIN, PLAIN).setType(type).setFullMethodName("test.Test/" + name).build();
  }

  private static byte[] message(int place) {
    byte[] bytes = new byte[place * 97];
    Arrays.fill(bytes, (byte) place);
    return bytes;
  }

  private static void check(boolean isRight, Object what) {
    if (!isRight) throw new AssertionError(what);
  }

  public static void main(String[] words) throws Exception {
    ManagedChannel channel =
        NettyChannelBuilder.forAddress("127.0.0.1", Integer.parseInt(words[0]))
            .usePlaintext()
            .maxInboundMessageSize(Integer.MAX_VALUE)
            .build();
    var echo = method(MethodDescriptor.MethodType.UNARY, "Echo");
    var wait = method(MethodDescriptor.MethodType.UNARY, "Wait");
    var exchange = method(MethodDescriptor.MethodType.BIDI_STREAMING, "Exchange");

    List<Future<byte[]>> calls = new ArrayList<>();
    for (int place = 0; place < 500; place++) calls.add(futureUnaryCall(channel.newCall(echo, DEFAULT), message(place)));
    for (int place = 0; place < 500; place++) check(Arrays.equals(calls.get(place).get(), message(place)), place);
    System.out.println("unary");

    CompletableFuture<Integer> ended = new CompletableFuture<>();
    StreamObserver<byte[]> requests =
        asyncBidiStreamingCall(
            channel.newCall(exchange, DEFAULT),
            new StreamObserver<byte[]>() {
              private int place = 0;

              @Override
              public void onNext(byte[] answer) {
                check(Arrays.equals(answer, message(place)), place);
                place++;
              }

              @Override
              public void onError(Throwable error) {
                ended.completeExceptionally(error);
              }

              @Override
              public void onCompleted() {
                ended.complete(place);
              }
            });
    for (int place = 0; place < 1000; place++) requests.onNext(message(place));
    requests.onCompleted();
    check(ended.get() == 1000, ended);
    System.out.println("stream");

    List<Future<byte[]>> cancelled = new ArrayList<>();
    for (int place = 0; place < 2000; place++) cancelled.add(futureUnaryCall(channel.newCall(wait, DEFAULT), new byte[0]));
    for (Future<byte[]> call : cancelled) call.cancel(true);
    check(blockingUnaryCall(channel, echo, DEFAULT, message(1)).length == 97, "after the cancelled calls");
    System.out.println("cancellation");

    try {
      blockingUnaryCall(channel, wait, DEFAULT.withDeadlineAfter(200, TimeUnit.MILLISECONDS), new byte[0]);
      throw new AssertionError("a call without an answer ends well");
    } catch (StatusRuntimeException error) {
      check(error.getStatus().getCode() == Status.Code.DEADLINE_EXCEEDED, error);
    }
    check(blockingUnaryCall(channel, echo, DEFAULT, message(1)).length == 97, "after the late call");
    System.out.println("deadline");

    var large = method(MethodDescriptor.MethodType.UNARY, "Large");
    check(blockingUnaryCall(channel, large, DEFAULT, new byte[0]).length == 100_000_000, "the large answer");
    System.out.println("large answer");
    channel.shutdownNow();
  }
}
