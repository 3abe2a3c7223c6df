import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastRocketMQWire

/// Call that makes a topic a FIFO topic or a group an orderly group, or takes that back. It is safe to retry.
struct SetOrderCall: ClientCall {
    typealias Response = EmptyResponse
    static let id: CallID = 163
    static let level = ClusterLevel.first

    /// Name of the group, or stored name of the topic.
    let name: ByteString
    /// Number of the topic; nil for a group.
    let topic: UInt32?
    let isOrdered: Bool
}

extension SetOrderCall {
    func encode(into writer: inout ByteWriter) { writer.write(name, topic, isOrdered) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(name: try reader.read(), topic: try reader.read(), isOrdered: try reader.read())
    }

    /// Taking the order back restores the default. So a group without the flag still reads a FIFO topic in order.
    private var change: ConfigChange {
        let entry = topic == nil ? SubscriptionSettings.orderedGroup : SubscriptionSettings.fifoTopic
        return ConfigChange(name: entry.name, value: isOrdered ? entry.value : nil)
    }

    static func serve(on proxy: LeaderProxy, proposer: Proposer) {
        proxy.serve(SetOrderCall.self) { call, permissions, _, respond in
            let command: Command =
                call.topic.map { .topics(.configure(topic: $0, changes: [call.change], replacesAll: false)) }
                ?? .configuration(.set(.group(call.name), changes: [call.change], replacesAll: false))
            proposer.submitInParts([command], for: permissions, deadline: nil) {
                respond(OperationError($0[0]).map { .failure($0) } ?? .success(EmptyResponse()))
            }
        }
    }

    /// Makes the change, and calls `proceed` when this node has applied it. A failure ends the job.
    func run(in job: AdminJob, then proceed: @escaping () -> Void) {
        let gateway = job.responder.session.gateway
        let type = topic == nil ? AclResourceType.group : .topic
        job.permissions.auditChange("configure \(type)", type.label(name), "\(change.name)=\(change.value ?? "")")
        gateway.hub.proxy.call(self, for: job.permissions, deadline: job.deadline) { result in
            if let error = result.error { return job.fail(RocketMQError(error)) }
            gateway.topics.catchUp(deadline: job.deadline) { error in
                if let error { job.fail(error) } else { proceed() }
            }
        }
    }
}
