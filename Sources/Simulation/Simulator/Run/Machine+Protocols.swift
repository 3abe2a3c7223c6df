import HoldfastAMQPGateway
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastRocketMQGateway
@_exported import HoldfastTestGateways

extension Machine {
    package var kafka: KafkaGateway? { gateway() }
    package var amqp: AMQPGateway? { gateway() }
    package var rocketMQ: RocketMQGateway? { gateway() }

    /// Lets Kafka clients connect to the running node. `amqp` and `rocketMQ` add those protocols.
    @discardableResult package func serve(
        _ settings: GatewaySettings = GatewaySettings(), kafka kafkaSettings: KafkaSettings = KafkaSettings(),
        amqp amqpSettings: AMQPSettings? = nil, rocketMQ rocketMQSettings: RocketMQSettings? = nil,
        ticksPerGatewayTick: Int = 1
    ) -> (gateways: GatewayHub, kafka: KafkaGateway) {
        serve(settings, ticksPerGatewayTick: ticksPerGatewayTick) { hub in
            let kafka = KafkaGateway(hub, settings: kafkaSettings)
            if let amqpSettings { _ = AMQPGateway(hub, settings: amqpSettings) }
            if let rocketMQSettings { _ = RocketMQGateway(hub, settings: rocketMQSettings) }
            return (hub, kafka)
        }
    }
}
