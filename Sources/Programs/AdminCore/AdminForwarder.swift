import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastReports
import HoldfastSystemIO

/// Carries requests of the admin API between nodes, over the peer links.
///
/// A request is the length of its path (u16), the path without the API's prefix, and a JSON object. A response is the
/// HTTP status (u16) and the body.
package final class AdminForwarder {
    package typealias Handler = (_ path: ByteString, _ body: ByteSlice, _ respond: @escaping Responder) -> Void

    /// Maximum time to wait for another node's report about itself.
    package static let reportTimeout = Duration.seconds(1)
    /// Start of the management API's paths. The rest is a JSON list: the user, the method, the path's parts.
    package static let managementPrefix: ByteString = "management:"

    private let node: Node
    private var handler: Handler?
    /// Handler of the requests whose path begins with `managementPrefix`.
    package var managementHandler: Handler?

    package init(_ node: Node) { self.node = node }

    /// Sets the handler for the requests that reach this node.
    package func serve(_ handler: @escaping Handler) {
        self.handler = handler
        node.router.serve(.admin) { [unowned self] request, reply in
            let respond = { (response: HTTPResponse) in
                var writer = ByteWriter()
                writer.uint16(UInt16(response.status))
                writer.bytes(response.body)
                reply(writer.finish())
            }
            do throws(DecodeError) {
                var reader = ByteReader(request)
                let path = try reader.name(Int(try reader.uint16()))
                let handler = path.hasPrefix(Self.managementPrefix) ? managementHandler ?? handler : handler
                handler(path, try reader.bytes(reader.remaining), respond)
            } catch {
                respond(AdminError.badRequest("\(error)").response)
            }
        }
    }

    /// Sends a request to another node. `completion` gets nil if that node does not respond in time.
    /// - Returns: false if `peer` is nil, is this node, or is not connected. `completion` is not called then.
    package func send(
        _ path: ByteString, _ body: ByteSlice, to peer: NodeID?, timeout: Duration,
        _ completion: @escaping (HTTPResponse?) -> Void
    ) -> Bool {
        guard let peer else { return false }
        var writer = ByteWriter()
        writer.uint16(UInt16(path.count))
        writer.text(path)
        writer.bytes(body)
        return node.router.forward(writer.finish(), to: peer, on: .admin, deadline: node.clock.now + timeout) {
            completion($0.flatMap(Self.decode))
        }
    }

    /// Sends the request to all `nodes` in parallel; this node may be among them. `completion` gets one document for
    /// each node, in order, or nil for a node that failed to respond.
    package func gather(
        _ path: ByteString, _ parameters: Document, from nodes: [NodeID], timeout: Duration = reportTimeout,
        _ completion: @escaping ([JSONValue?]) -> Void
    ) {
        let body = parameters.response.body
        var documents = [JSONValue?](repeating: nil, count: nodes.count)
        var missing = nodes.count
        for (index, peer) in nodes.enumerated() {
            let collect = { (response: HTTPResponse?) in
                documents[index] = response?.status == 200 ? response?.document : nil
                missing -= 1
                if missing == 0 { completion(documents) }
            }
            if peer == node.identity.node, let handler {
                handler(path, body, collect)
            } else if !send(path, body, to: peer, timeout: timeout, collect) {
                collect(nil)
            }
        }
    }

    /// Like the other `gather`, for responses whose members this node reads.
    package func gather<Fields>(
        _ path: ByteString, _ parameters: Document, from nodes: [NodeID], timeout: Duration = reportTimeout,
        as: Fields.Type, _ completion: @escaping ([Report<Fields>?]) -> Void
    ) {
        gather(path, parameters, from: nodes, timeout: timeout) {
            completion($0.map { $0.flatMap(Report.init(reading:)) })
        }
    }

    private static func decode(_ reply: ByteSlice) -> HTTPResponse? {
        do throws(DecodeError) {
            var reader = ByteReader(reply)
            let status = Int(try reader.uint16())
            return HTTPResponse(
                status: status, contentType: "application/json", body: try reader.bytes(reader.remaining))
        } catch {
            return nil
        }
    }
}

extension HTTPResponse {
    /// The JSON object in the body; nil if the body is something else.
    package var document: JSONValue? {
        do {
            return .object(try body.jsonMembers())
        } catch {
            return nil
        }
    }
}

/// Receives the response to one request of the admin port.
package typealias Responder = (HTTPResponse) -> Void
