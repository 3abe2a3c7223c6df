import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// A client's request on its way to the leader, with the client's identity: the leader checks the permissions.
/// Format: the level (`ByteWriter.beginMessage`); principal, host and listener name, each with its length (u32); the
/// credential; then the frame.
struct ForwardedRequest {
    let client: ClientIdentity
    let frame: ByteSlice

    init(client: ClientIdentity, frame: ByteSlice) {
        self.client = client
        self.frame = frame
    }

    /// Decodes a forwarded request. Throws if its listener is not among `listeners`, those of the client's protocol.
    init(_ bytes: ByteSlice, listeners: [ClientListener]) throws(DecodeError) {
        var reader = try ByteReader(message: bytes)
        let principal: Principal = try reader.read()
        let host: ByteString = try reader.read()
        let name: String = try ClientListener.name(from: &reader)
        // A named listener is called "KIND:NAME". This node need not have it.
        let kindName = name.prefix { $0 != ":" }
        guard let kind = listeners.first(where: { $0.name == kindName }) else { throw .badValue("listener", 0) }
        let listener = ClientListener(name: name, usesTLS: kind.usesTLS, needsAuthentication: kind.needsAuthentication)
        let credential = try CredentialVersion?(from: &reader)
        client = ClientIdentity(principal: principal, host: host, listener: listener, credential: credential)
        frame = try reader.bytes(reader.remaining)
    }

    func encoded(at level: ClusterLevel) -> ByteSlice {
        var writer = ByteWriter(capacity: frame.count + 64)
        writer.beginMessage(at: level)
        writer.write(client.principal, client.host, client.listener.name, client.credential)
        writer.bytes(frame)
        return writer.finish()
    }
}

/// Replaces the client's connection when another node has forwarded a request. The response goes back to that node.
private final class ForwardedConnection: ClientConnection {
    private var reply: ((ByteSlice) -> Void)?
    var onReplied: (() -> Void)?

    init(_ reply: @escaping (ByteSlice) -> Void) { self.reply = reply }

    func send(_ pieces: [StoredBytes]) {
        guard let reply else { return }
        var writer = ByteWriter()
        for piece in pieces {
            guard case .memory(let slice) = piece else {
                fatalError("the response to a forwarded request refers to a file: \(piece)")
            }
            writer.bytes(slice)
        }
        end { reply(writer.finish()) }
    }

    /// Sends an empty reply, which makes the forwarding node close the client's connection.
    func close(reason: String) {
        guard let reply else { return }
        end { reply(.empty) }
    }

    func setReading(_ enabled: Bool) {}
    var queuedBytes: Int { 0 }
    var clientHost: ByteString { "" }

    private func end(_ body: () -> Void) {
        reply = nil
        body()
        onReplied?()
    }
}

extension GatewayHub {
    /// Serves a request that another node has forwarded, in a temporary session for this request alone.
    func handleForwarded(_ request: ByteSlice, by gateway: any Gateway, _ reply: @escaping (ByteSlice) -> Void) {
        let forwarded: ForwardedRequest
        do throws(DecodeError) {
            forwarded = try ForwardedRequest(request, listeners: gateway.listeners)
        } catch {
            return reply(.empty)
        }
        if let credential = forwarded.client.credential, !broker.isCurrent(credential, of: forwarded.client.user) {
            return reply(.empty)
        }
        let connection = ForwardedConnection(reply)
        let link = open(connection, forwarded.client, of: gateway, isForwarded: true)
        connection.onReplied = { [unowned self, unowned link] in self.close(link) }
        link.receive(forwarded.frame)
    }
}
