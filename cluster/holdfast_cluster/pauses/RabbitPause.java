// RabbitMQ's Java publisher or consumer for cluster/dev/pauses. Arguments: the role, a name, and the nodes' addresses.
// The client reconnects by itself: automatic recovery is its default.
import com.rabbitmq.client.*;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;

public class RabbitPause {
    public static void main(String[] arguments) throws Exception {
        var queue = arguments[1];
        var nodes = List.of(Address.parseAddresses(arguments[2]));
        // The client shuffles its addresses, so it gets only the leader's for the first connection.
        var isFirst = new AtomicBoolean(true);
        AddressResolver resolver = () -> isFirst.getAndSet(false) ? nodes.subList(0, 1) : nodes;
        var channel = new ConnectionFactory().newConnection(resolver).createChannel();
        channel.queueDeclare(queue, true, false, false, null);
        if (arguments[0].equals("consumer")) {
            channel.queueBind(queue, "amq.fanout", "");
            channel.basicConsume(queue, false, (tag, message) -> {
                channel.basicAck(message.getEnvelope().getDeliveryTag(), false);
                System.out.println("progress");
            }, tag -> {});
            Thread.currentThread().join();
        }
        channel.confirmSelect();
        while (true) {
            try {
                channel.basicPublish("", queue, null, "message".getBytes());
                if (channel.waitForConfirms()) System.out.println("progress");
            } catch (IOException | ShutdownSignalException | IllegalStateException error) {
                // During recovery, the channel is closed, or not yet in confirm mode.
                System.err.println(error);
            }
            Thread.sleep(200);
        }
    }
}
