import HoldfastBroker
import HoldfastBytes
import HoldfastOperations

/// Number that identifies a kind of call or notification between nodes. A number never changes its meaning.
package typealias CallID = UInt16

/// Request that any node can send to the leader. It must be safe to retry: the next leader may get it again.
package protocol LeaderCall: BinaryCodable {
    associatedtype Response: BinaryCodable
    static var id: CallID { get }
    /// Lowest cluster level at which every node knows the call.
    static var level: ClusterLevel { get }
}

/// Message from the leader to one node. It has no response, and may be lost.
package protocol LeaderNotification: BinaryCodable {
    static var id: CallID { get }
    /// Lowest cluster level at which every node knows the notification.
    static var level: ClusterLevel { get }
}

/// Response of a call that only succeeds or fails.
package struct EmptyResponse: BinaryCodable {
    package init() {}
    package init(from reader: inout ByteReader) {}
    package func encode(into writer: inout ByteWriter) {}
}

/// Call for a new producer id. A retried call only leaves an id unused.
struct AllocateProducerCall: LeaderCall {
    typealias Response = Int64
    static let id: CallID = 1
    static let level = ClusterLevel.first

    init() {}
    init(from reader: inout ByteReader) {}
    func encode(into writer: inout ByteWriter) {}
}

/// Call that creates a topic unless it exists.
struct CreateTopicCall: ClientCall {
    /// Log index at which the topic exists.
    typealias Response = UInt64
    static let id: CallID = 2
    static let level = ClusterLevel.first

    let name: ByteString
    let partitions: Int64
    let configs: [ConfigChange]
    /// Owner of a topic that a node creates with its own permissions.
    let owner: Principal?
}

extension CreateTopicCall {
    func encode(into writer: inout ByteWriter) { writer.write(name, partitions, configs, owner) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            name: try reader.read(), partitions: try reader.read(), configs: try reader.read(), owner: try reader.read()
        )
    }
}

/// Call that proposes `TopicCommand.addSources`.
struct AddSourcesCall: ClientCall {
    /// Log index at which the topic has the sources.
    typealias Response = UInt64
    static let id: CallID = 3
    static let level = ClusterLevel.first

    let topic: UInt32
    let names: [ByteString]
    /// User for whom a node adds the sources with its own permissions.
    let user: Principal?
}

extension AddSourcesCall {
    func encode(into writer: inout ByteWriter) { writer.write(topic, names, user) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(topic: try reader.read(), names: try reader.read(), user: try reader.read())
    }
}

/// An encoded call, response or notification. It may wait for a leader while the cluster level rises.
struct ProxyPayload: Equatable {
    let bytes: ByteSlice
    let level: ClusterLevel

    var count: Int { bytes.count }
}

extension BinaryCodable {
    func proxyPayload(at level: ClusterLevel) -> ProxyPayload {
        let level = max(level, .first)
        var writer = ByteWriter(level: level)
        encode(into: &writer)
        return ProxyPayload(bytes: writer.finish(), level: level)
    }

    /// Decodes a call, a response or a notification. Further bytes are ignored.
    static func decode(proxyPayload: ProxyPayload) -> Result<Self, OperationError> {
        var reader = ByteReader(proxyPayload.bytes, level: proxyPayload.level)
        do { return .success(try Self(from: &reader)) } catch { return .failure(.unreadable) }
    }
}
