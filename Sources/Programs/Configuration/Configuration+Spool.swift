import HoldfastBytes
import HoldfastGatewayCore
import HoldfastReports
import HoldfastSystemIO

/// Adds the status and the metrics of a spool to the responses of the admin port.
package protocol SpoolReporter: AnyObject {
    /// The member "spool" of `/status`.
    var report: Report<SpoolFields> { get }
    func addMetrics(to page: inout MetricsPage)
}

extension Configuration {
    /// Configures the node as the local store of a spool (a store-and-forward node). Such a node has no peers, and its
    /// log is limited to `bytes`.
    package mutating func becomeSpool(maximumBytes bytes: Int) {
        spoolBytes = bytes
        peerListen = Address(host: peerListen.host, port: 0)
    }
}
