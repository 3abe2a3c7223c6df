import Node
import SystemIO

extension Address {
    var endpoint: Endpoint { Endpoint(host: host, port: port) }
}
