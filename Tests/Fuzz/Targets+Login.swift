import HoldfastBroker
import HoldfastBytes
import HoldfastTestSupport

@testable import HoldfastGatewayCore
@testable import HoldfastKafkaGateway

extension FuzzTarget {
    /// Input: the two messages of the client, each with its length in front.
    static let login = FuzzTarget(
        "login", "login messages for PLAIN and SCRAM; nobody gets in without the password",
        seeds: {
            [
                ("n,,n=user,r=abc", "c=biws,r=abcxyz,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="),
                ("y,a=a=2Cb,n=a=2Cb,r=1,t=1", "c=,r=,p="), ("\0user\0password", ""),
            ].map { .joined([ByteSlice(utf8: $0).counted, ByteSlice(utf8: $1).counted]) }
        },
        run: { input in
            var choices = ByteReader(input)
            let first = choices.counted()
            if let (name, password) = ClientLink.plainCredentials(first) {
                require(!name.isEmpty && password.count < first.count, "name and password are parts of the message")
            }
            let exchange = ScramExchange(.sha256, firstMessage: first, ownNonce: "xyz", credential: { _ in .decoy })
            guard let exchange else { return }
            require(exchange.finish(choices.counted()) == nil, "nobody proves a password that nobody has")
        })

    static let forwardedRequest = FuzzTarget(
        "forwarded-request", "a client's request as nodes forward it, with the identity of the client",
        seeds: {
            let client = ClientIdentity(principal: .user("a"), host: "h", listener: KafkaListener.saslSSL.listener)
            return [ForwardedRequest(client: client, frame: ByteSlice(utf8: "frame")).bytes]
        },
        run: { input in
            let listeners = KafkaListener.allCases.map(\.listener)
            guard let request = accepted({ try ForwardedRequest(input, listeners: listeners) }) else { return }
            let again = try ForwardedRequest(request.bytes, listeners: listeners)
            require(again.client == request.client && again.frame == request.frame, "it survives encoding")
        })
}
