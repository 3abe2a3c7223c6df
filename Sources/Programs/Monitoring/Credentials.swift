import HoldfastAdminCore
import HoldfastBytes
import HoldfastConfiguration
import HoldfastGatewayCore
import HoldfastListeners
import HoldfastPorts
import HoldfastReports
import HoldfastSystemIO

/// Keeps the certificates and the cluster key of a running node up to date, and reports on them.
package final class Credentials {
    /// Path at which a peer proves the cluster key again for an open link.
    package static let proofPath: ByteString = "/key/proof"
    private static let proofTimeout = Duration.seconds(10)

    private unowned let context: AdminContext
    package let reloader: Reloader
    private var loggedWarnings: [String] = []
    /// Peers whose proof has been requested.
    private var asked: Set<NodeID> = []

    package init(_ context: AdminContext) throws(SystemError) {
        self.context = context
        reloader = try Reloader(keys: context.peers.links.keys, logger: context.logger)
        context.loop.soon { [weak self] in self?.check() }
    }

    private var now: Int64 { context.loop.wallMilliseconds }
    private var links: PeerLinks { context.peers.links }

    private func check() {
        let warnings = reloader.certificates.compactMap { $0.warning(at: now) }
        for warning in warnings where !loggedWarnings.contains(warning) {
            context.logger.warning("a certificate must be replaced", ["reason": warning])
        }
        loggedWarnings = warnings
        for peer in links.peersWithRemovedKey where asked.insert(peer).inserted { requestProof(from: peer) }
        context.loop.schedule(after: .seconds(1)) { [weak self] in self?.check() }
    }

    /// Lets a link outlive the key that opened it. Closing every such link would fail the requests on it, and keeping
    /// it without a proof would let a thief of the old key stay.
    private func requestProof(from peer: NodeID) {
        let request: Document = ["node": context.configuration.node]
        context.forwarder.gather(Self.proofPath, request, from: [peer], timeout: Self.proofTimeout, as: PeerFields.self)
        { [self] in
            asked.remove(peer)
            links.confirmRotation(peer, proof: $0[0]?.proof ?? "")
        }
    }

    /// A certificate that only HTTP ports use must not take the node away from its clients.
    private func stopsClients(_ certificate: CertificateValidity) -> Bool {
        guard certificate.setting.hasPrefix("tls-"), !certificate.isValid(at: now) else { return false }
        let access = context.configuration.access
        return ([access.tlsFiles] + access.listeners.map(\.tlsFiles)).contains {
            $0?.certificate == certificate.file || $0?.clientAuthorities == certificate.file
        }
    }

    /// Reason why clients with TLS cannot connect; nil if they can.
    package var outage: String? { reloader.certificates.first(where: stopsClients)?.warning(at: now) }

    package var alarms: [Alarm] {
        let node = context.configuration.node
        let expiries = reloader.certificates.compactMap { certificate -> Alarm? in
            guard let warning = certificate.warning(at: now) else { return nil }
            let isRed = stopsClients(certificate)
            let subject = isRed ? "TLS clients cannot connect to node \(node)" : "Node \(node) needs a certificate"
            return Alarm(
                code: certificate.isValid(at: now) ? .certificateExpires : .certificateInvalid,
                level: isRed ? .red : .yellow, node: node, text: "\(subject): \(warning).",
                advice: "Replace the file. The node loads it without a restart.")
        }
        return expiries
            + reloader.problems.map {
                Alarm(
                    code: .reloadFailed, node: node, text: "Node \(node) cannot use a changed file: \($0).",
                    advice: "Correct the file before the node restarts. Until then, the node uses the old one.")
            }
    }

    /// Members of `/status`.
    package var document: Document {
        let certificates = reloader.certificates.map { certificate -> Document in
            ["setting": certificate.setting, "file": certificate.file, "expires": certificate.end]
        }
        return ["certificates": certificates, "keys": links.keys?.accepted.map(\.fingerprint) ?? []]
    }

    func addMetrics(to page: inout MetricsPage) {
        var settings: Set<String> = []
        let certificates = reloader.certificates
        for certificate in certificates.sorted(by: { $0.end < $1.end })
        where settings.insert(certificate.setting).inserted {
            page.gauge(
                "holdfast_certificate_expiry_seconds", "time until a certificate in use expires; negative after that",
                (certificate.end - now).converted(from: .milliseconds, to: .seconds),
                labels: "setting=\"\(certificate.setting)\"")
        }
        page.gauge(
            "holdfast_certificates_expiring", "certificates in use that expire soon or are not valid",
            certificates.count { $0.warning(at: now) != nil })
        page.gauge(
            "holdfast_certificates_invalid", "certificates in use that have expired or are not valid yet",
            certificates.count { !$0.isValid(at: now) })
        page.gauge("holdfast_reload_problems", "certificates or keys that failed to reload", reloader.problems.count)
        page.gauge("holdfast_cluster_keys", "cluster keys that the node accepts", links.keys?.accepted.count ?? 0)
        page.gauge(
            "holdfast_unproven_links", "peer connections opened with a removed key and not yet reauthenticated",
            links.peersWithRemovedKey.count)
    }
}
