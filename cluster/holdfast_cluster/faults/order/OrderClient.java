// A keyed producer and two orderly consumers of RocketMQ's Java client 4.x or 5.x, all with their default settings.
// The arguments and the output are those of order_client.py.
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.List;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.selector.SelectMessageQueueByHash;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.remoting.exception.RemotingException;

public class OrderClient {
    private static final int PACE_MILLISECONDS = 50;

    public static void main(String[] arguments) throws Exception {
        // The consumers' threads would keep the process alive, and so hide the end of the producer.
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        String nameServers = arguments[0], topic = arguments[1];
        var keys = List.of(arguments).subList(2, arguments.length);
        for (var name : List.of("first", "second")) {
            while (!startConsumer(name, nameServers, topic)) Thread.sleep(PACE_MILLISECONDS);
        }
        var producer = new DefaultMQProducer(topic + "-producer");
        producer.setNamesrvAddr(nameServers);
        producer.start();
        var input = new Thread(OrderClient::readInput);
        input.start();
        var steps = new int[keys.size()];
        for (int turn = 0; input.isAlive(); turn = (turn + 1) % keys.size()) {
            var body = keys.get(turn) + " " + steps[turn];
            var isStored = send(producer, new Message(topic, body.getBytes(UTF_8)), keys.get(turn));
            System.out.println((isStored ? "sent " : "failed ") + body);
            if (isStored) steps[turn]++;
            Thread.sleep(PACE_MILLISECONDS);
        }
        Thread.currentThread().join();
    }

    /** Returns false if the name server that the consumer has drawn cannot be reached. */
    private static boolean startConsumer(String name, String nameServers, String topic) throws MQClientException {
        var consumer = new DefaultMQPushConsumer(topic);
        consumer.setNamesrvAddr(nameServers);
        consumer.setInstanceName(name);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
            for (var message : messages) System.out.println("consumed " + new String(message.getBody(), UTF_8));
            return ConsumeOrderlyStatus.SUCCESS;
        });
        try {
            consumer.start();
            return true;
        } catch (IllegalStateException error) {
            System.err.println(name + " " + error);
            consumer.shutdown();
            return false;
        }
    }

    private static boolean send(DefaultMQProducer producer, Message message, String key) throws InterruptedException {
        try {
            return producer.send(message, new SelectMessageQueueByHash(), key).getSendStatus() == SendStatus.SEND_OK;
        } catch (MQClientException | MQBrokerException | RemotingException | IllegalStateException error) {
            // IllegalStateException: the producer has no route yet, and cannot reach its name server.
            System.err.println(key + " " + error);
            return false;
        }
    }

    private static void readInput() {
        try {
            System.in.readAllBytes();
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }
}
