import HoldfastBytes
import HoldfastGatewayCore
import HoldfastSystemIO

/// Adds the status and the metrics of a spool to the responses of the admin port.
package protocol SpoolReporter: AnyObject {
    /// The member "spool" of `/status`.
    var document: JSONValue { get }
    func addMetrics(to page: inout MetricsPage)
}

extension Configuration {
    /// Makes the node the store of a spool: it has no peers, keeps every record, and its log has at most `bytes`.
    package mutating func becomeSpool(maximumBytes bytes: Int) {
        spoolBytes = bytes
        peerListen = Address(host: peerListen.host, port: 0)
    }
}
