/// Sends the response to one HTTP request. Call `send` once, now or later, on the event loop. If this object is
/// released without a response, the client gets status 500.
package final class HTTPReply {
    private weak var session: HTTPSession?
    private var isUsed = false
    /// Called once when the response is sent, even if the connection has closed.
    package var onEnd: (() -> Void)?

    init(_ session: HTTPSession) { self.session = session }

    /// Address of the client, without its port.
    package var clientHost: String { session.map { withoutPort($0.connection.peer) } ?? "unknown" }

    deinit {
        guard !isUsed else { return }
        onEnd?()
        session?.respond(.text("no answer\n", status: 500))
    }

    package func send(_ response: HTTPResponse) {
        guard !isUsed else {
            fatalError("a request was answered twice, the second time with status \(response.status)")
        }
        isUsed = true
        onEnd?()
        session?.respond(response)
    }
}
