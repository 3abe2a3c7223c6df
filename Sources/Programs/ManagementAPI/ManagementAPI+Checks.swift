import HoldfastAdminCore
import HoldfastBytes
import HoldfastListeners
import HoldfastMonitoring
import HoldfastNode
import HoldfastSystemIO

/// Health checks about ports, certificates and the leader.
extension ManagementAPI {
    private static let protocolAliases: [ByteString: String] = [
        "amqps": "amqp/ssl", "amqp091": "amqp", "amqp0-9-1": "amqp", "amqp091+tls": "amqp/ssl",
    ]

    private func answer(_ call: ManagementCall, failure: String?, _ details: Document = [:]) {
        let verdict: Document = failure == nil ? ["status": "ok"] : ["status": "failed", "reason": failure]
        call.send(verdict + details, status: failure == nil ? 200 : 503)
    }

    func checkListeners(_ call: ManagementCall) throws(AdminError) {
        let failure = "No active listener"
        if call.segments[2] == "port-listener" {
            guard let port = UInt16(call.names[0]) else { throw .badRequest("Invalid port") }
            let ports = listeners.map(\.address.port)
            if ports.contains(port) { return answer(call, failure: nil, ["port": port]) }
            return answer(call, failure: failure, ["missing": port, "ports": ports])
        }
        let names = listeners.map(\.name)
        let missing = call.names[0].description.lowercased().split(separator: ",").map(String.init).filter {
            !names.contains(Self.protocolAliases[ByteString($0)] ?? $0)
        }
        if missing.isEmpty { return answer(call, failure: nil, ["protocols": names]) }
        answer(call, failure: failure, ["missing": missing, "protocols": names])
    }

    func checkCertificates(_ call: ManagementCall) throws(AdminError) {
        let units: [ByteString: Int64] = ["days": 1, "weeks": 7, "months": 30, "years": 365]
        guard let count = UInt16(call.names[0]), let days = units[call.names[1]] else {
            throw .badRequest("the time must be a number followed by days, weeks, months or years")
        }
        let end = context.loop.wallMilliseconds + (Int64(count) * days).converted(from: .days, to: .milliseconds)
        let isExpiring = context.credentials?.reloader.certificates.contains { $0.end <= end } == true
        answer(call, failure: isExpiring ? "Certificates expiring" : nil)
    }

    func checkConnectionLimit(_ call: ManagementCall) {
        let isFull = context.listeners.connectionCount >= context.listeners.maximumConnections
        answer(call, failure: isFull ? "node connection limit is reached" : nil)
    }

    /// All queues have the same leader.
    func checkLeader(_ call: ManagementCall) throws(AdminError) {
        guard call.names[0] == "quorum-queues-without-elected-leaders" else { throw .objectNotFound }
        answer(call, failure: replica.leaderID == nil ? "this node has no leader" : nil)
    }
}
