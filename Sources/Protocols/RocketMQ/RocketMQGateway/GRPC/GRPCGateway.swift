import HoldfastAccess
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastRocketMQWire

package struct GRPCSettings: Sendable {
    /// Invisible time of a push consumer's messages, from their delivery and from each renewal.
    package var renewalTime = Duration.seconds(30)
    package var renewalInterval = Duration.seconds(10)
    /// Time without a call after which a connection's messages are no longer renewed. Heartbeats come every 10 s.
    package var maximumSilence = Duration.seconds(30)
    /// Time after a delivery at which its renewals end, as in RocketMQ. The node cannot tell a lost response from slow
    /// work, so a shorter time would give a slow consumer's message to a second one.
    package var maximumRenewalAge = Duration.hours(3)
}

/// Opens the sessions of RocketMQ's gRPC clients, whose frames are `CallInput` and `CallOutput`. It is a part of
/// `RocketMQGateway`, and gets its events from there.
package final class GRPCGateway: Gateway {
    private unowned let gateway: RocketMQGateway
    /// Open sessions by their numbers.
    var sessions: [UInt64: GRPCSession] = [:]
    var callCount: UInt64 = 0
    var malformedCount: UInt64 = 0
    let consumers: GRPCConsumers

    init(_ gateway: RocketMQGateway) {
        self.gateway = gateway
        consumers = GRPCConsumers(gateway)
    }

    package var descriptor: GatewayDescriptor {
        GatewayDescriptor(
            name: "rocketmq", displayName: "RocketMQ", framing: .lengthPrefixed(maximum: CallInput.maximumMessageBytes),
            maximumLoginFrame: gateway.descriptor.maximumLoginFrame)
    }

    package var protocolID: ProtocolID { .rocketMQ }
    package var listeners: [ClientListener] { gateway.listeners }

    package func makeSession(_ link: ClientLink) -> any ClientSession {
        let session = GRPCSession(gateway.openSession(link))
        sessions[session.base.number] = session
        return session
    }

    package func tick() { consumers.tick() }

    package func report(to page: inout MetricsPage, listeners: ListenerMetrics) {
        page.gauge("holdfast_rocketmq_grpc_connections", "open gRPC connections", sessions.count)
        page.gauge("holdfast_rocketmq_grpc_receives", "pending receive calls", consumers.pendingCount)
        page.gauge("holdfast_rocketmq_grpc_renewing", "messages held by push consumers", consumers.renewals.count)
        page.counter("holdfast_rocketmq_grpc_calls_total", "gRPC calls received", callCount)
        page.counter("holdfast_rocketmq_grpc_malformed_total", "calls with malformed protobuf", malformedCount)
    }
}
