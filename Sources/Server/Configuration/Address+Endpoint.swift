import HoldfastNode
import HoldfastSystemIO

extension Address {
    var endpoint: Endpoint { Endpoint(host: host, port: port) }
}
