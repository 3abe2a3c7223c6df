import HoldfastAMQPMessages
import HoldfastBytes
import HoldfastRecords
import HoldfastTestCluster
import HoldfastTestSupport
import Testing

@testable import HoldfastQueues
@testable import HoldfastTestRigs

/// Checks that the shortcuts of a publish change no message.
struct ShortPublishTests {
    /// A channel publishes such a message with only its attributes, and does not call `prepare`.
    @Test func opaquePropertiesNeedNoPreparation() throws {
        let all = MessageProperties.sample
        let setters: [(inout MessageProperties) -> Void] = [
            { $0.headers = ["BCC": .array([.text("hidden")])] }, { $0.replyTo = all.replyTo },
            { $0.expiration = all.expiration }, { $0.userID = all.userID }, { $0.contentType = all.contentType },
            { $0.contentEncoding = all.contentEncoding }, { $0.deliveryMode = all.deliveryMode },
            { $0.priority = all.priority }, { $0.correlationID = all.correlationID }, { $0.messageID = all.messageID },
            { $0.timestamp = all.timestamp }, { $0.type = all.type }, { $0.appID = all.appID },
            { $0.clusterID = all.clusterID },
        ]
        for chosen in 0..<(1 << setters.count) {
            var properties = MessageProperties()
            for (bit, set) in setters.enumerated() where chosen >> bit & 1 == 1 { set(&properties) }
            let bytes = properties.encode()
            try #require(MessageProperties.areOpaque(bytes) == (chosen % 16 == 0), "\(properties)")
            guard chosen % 16 == 0 else { continue }
            let message = QueueMessage(exchange: "", routingKey: "q", properties: bytes, body: .empty)
            let prepared = try AMQPProperties.prepare(message, properties)
            let attributes = try MessageAttributes(bytes)
            try #require(prepared.message == message && prepared.attributes == attributes, "\(properties)")
            try #require(prepared.recordKey == nil && !prepared.hasFurtherKeys, "\(properties)")
        }
    }

    /// The writer uses the memory of an envelope again for the next message. Two queues share large messages.
    @Test(arguments: [10, 20_000]) func messagesOfOneEntryKeepTheirOwnProperties(bodyBytes: Int) throws {
        let rig = try QueueRig(count: 1)
        for queue: ByteString in ["a", "b"] {
            try rig.declare(queue)
            try rig.bind(queue, to: "amq.fanout")
        }
        let ids = [200, 0, 255, 3, 3, 100].enumerated().map { ByteString(String(repeating: "\($0)", count: $1)) }
        let body = String(repeating: ".", count: bodyBytes)
        for id in ids {
            var properties = MessageProperties()
            properties.correlationID = id
            #expect(try rig.manager.publish(try rig.route(body, to: "", by: "amq.fanout", properties)))
        }
        rig.cluster.settle()
        for queue: ByteString in ["a", "b"] {
            for id in ids {
                let delivery = try #require(try rig.get(queue))
                #expect(try MessageProperties(delivery.message.properties).correlationID == id)
            }
        }
    }
}
