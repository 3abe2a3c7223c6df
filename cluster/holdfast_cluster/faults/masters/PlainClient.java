// A plain producer or a push consumer of RocketMQ's Java client 4.x or 5.x, with its default settings.
// The arguments and the output are those of plain_client.py.
import static java.nio.charset.StandardCharsets.UTF_8;

import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.remoting.exception.RemotingException;

public class PlainClient {
    private static final int PACE_MILLISECONDS = 50;

    public static void main(String[] arguments) throws Exception {
        // The client's threads would keep the process alive, and so hide the failure.
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        if (arguments[0].equals("produce")) {
            produce(arguments[1], arguments[2]);
        } else {
            consume(arguments[1], arguments[2]);
        }
    }

    private static void produce(String nameServers, String topic) throws MQClientException, InterruptedException {
        var producer = new DefaultMQProducer(topic + "-producer");
        producer.setNamesrvAddr(nameServers);
        producer.start();
        for (long number = 0; ; number++) {
            var isStored = false;
            try {
                var message = new Message(topic, Long.toString(number).getBytes(UTF_8));
                isStored = producer.send(message).getSendStatus() == SendStatus.SEND_OK;
            } catch (MQClientException | MQBrokerException | RemotingException | IllegalStateException error) {
                System.err.println(number + " " + error);
            }
            System.out.println((isStored ? "sent " : "failed ") + number);
            Thread.sleep(PACE_MILLISECONDS);
        }
    }

    private static void consume(String nameServers, String topic) throws MQClientException, InterruptedException {
        var consumer = new DefaultMQPushConsumer(topic);
        consumer.setNamesrvAddr(nameServers);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            for (var message : messages) System.out.println("consumed " + new String(message.getBody(), UTF_8));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        Thread.currentThread().join();
    }
}
