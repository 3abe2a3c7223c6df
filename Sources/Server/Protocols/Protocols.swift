/// The client protocols of this build. This folder is the only place where `Server` names them. To add a protocol,
/// write its `ProtocolConfiguration` and list it here.
enum Protocols {
    static let all: [any ProtocolConfiguration.Type] = [
        KafkaConfiguration.self, AMQPConfiguration.self, RocketMQConfiguration.self,
    ]
}
