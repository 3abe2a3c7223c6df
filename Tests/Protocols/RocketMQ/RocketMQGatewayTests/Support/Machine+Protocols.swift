import HoldfastAMQPGateway
import HoldfastKafkaGateway
import HoldfastRocketMQGateway
import HoldfastTestGateways

extension Machine {
    var kafka: KafkaGateway? { gateway() }
    var amqp: AMQPGateway? { gateway() }
    var rocketMQ: RocketMQGateway? { gateway() }
}
