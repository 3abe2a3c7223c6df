import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNamePatterns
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
                // Looking up this name as a `String` would stall the node.
                ("\0\(LongField.accents(200_000))\0password", ""),
            ].map { .joined([ByteSlice(utf8: $0).counted, ByteSlice(utf8: $1).counted]) }
        },
        run: { input in
            var choices = ByteReader(input)
            let first = choices.counted()
            let users: [ByteString: ScramCredential] = ["user": .decoy]
            if let (name, password) = ClientLink.plainCredentials(first) {
                require(!name.isEmpty && password.count < first.count, "name and password are parts of the message")
                require(users[name] == nil || name.bytes == Array("user".utf8), "only the same bytes name a user")
            }
            let exchange = ScramExchange(.sha256, firstMessage: first, ownNonce: "xyz") { users[$0] ?? .decoy }
            guard let exchange else { return }
            require(exchange.finish(choices.counted()) == nil, "nobody proves a password that nobody has")
        })

    /// Input: the operator's rules with their length in front, then the subject of a certificate.
    static let subjectMapping = FuzzTarget(
        "subject-mapping", "rules that map the subject of a certificate to a user, who always has a name",
        // Each of 64 rules may take its limit of steps.
        budget: .node,
        seeds: {
            [
                ("RULE:^CN=(.*?),OU=(.*?)$/$1@$2/L, DEFAULT", "CN=Duke,OU=SME"), ("DEFAULT", "O=Org"),
                (#"RULE:UID=(x)?(.*)\/(.*)/$3\/\$1$9/U"#, "UID=a/b"), ("RULE:(a|aa)+[bc]/x/", "aaaaaaaa"),
            ].map { .joined([ByteSlice(utf8: $0).counted, ByteSlice(utf8: $1)]) }
        },
        run: { input in
            var choices = ByteReader(input)
            // A subject from TLS has at most 1023 bytes.
            let (rules, subject) = (choices.counted().text, choices.part(1023).text)
            guard let mapping = accepted({ try SubjectMapping(rules) }),
                let user = accepted({ try mapping.user(of: subject) })
            else { return }
            require(!user.isEmpty, "a user has a name")
        })

    static let forwardedRequest = FuzzTarget(
        "forwarded-request", "a client's request as nodes forward it, with the identity of the client",
        seeds: {
            let client = ClientIdentity(principal: .user("a"), host: "h", listener: KafkaListener.saslSSL.listener)
            return [ForwardedRequest(client: client, frame: ByteSlice(utf8: "frame")).encoded(at: .highest)]
        },
        run: { input in
            let listeners = KafkaListener.allCases.map(\.listener)
            guard let request = accepted({ try ForwardedRequest(input, listeners: listeners) }) else { return }
            let again = try ForwardedRequest(request.encoded(at: .highest), listeners: listeners)
            require(again.client == request.client && again.frame == request.frame, "it survives encoding")
        })
}
