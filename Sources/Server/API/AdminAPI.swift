import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSystemIO

/// Serves `/api/v1/`, which `Sources/CPage/files/openapi.json` describes. Only the event loop uses it.
final class AdminAPI {
    typealias Answer = (HTTPResponse) -> Void

    static let prefix = "/api/v1"

    private enum Route {
        /// GET that this node answers for each caller.
        case own
        /// GET for which this node asks all nodes. Callers share the answer.
        case gathered
        /// GET that the leader answers, or this node if the leader does not. Callers share the answer.
        case leading
        /// POST that the leader carries out.
        case change
        /// POST that the admin port also has without the prefix.
        case olderChange
    }

    private static let routes: [String: Route] = [
        "/access": .own, "/messages": .own, "/outcome": .own, "/overview": .gathered, "/connections": .gathered,
        "/topics": .leading, "/topic": .leading, "/queues": .leading, "/queue": .leading, "/groups": .leading,
        "/group": .leading, "/trace": .leading, "/message/send": .change, "/topic/create": .change,
        "/topic/configure": .change, "/topic/grow": .change, "/topic/delete": .change, "/group/delete": .change,
        "/group/reset-offsets": .change, "/queue/declare": .olderChange, "/queue/purge": .olderChange,
        "/queue/delete": .olderChange, "/queue/redrive": .olderChange, "/cluster/transfer": .olderChange,
    ]

    /// Answer to a read, which later callers with the same question get, too.
    private final class SharedAnswer {
        var response: HTTPResponse?
        var waiters: [Answer] = []
    }

    private static let sharedLifetime = Duration.milliseconds(500)
    /// A scan takes less than a microsecond for each topic or queue. So a caller that polls costs under 1 % of a core.
    private static let sharedLifetimePerTopic = Duration.microseconds(100)
    /// Most answers that are kept for later callers, and their size in bytes.
    private static let maximumShared = 256
    private static let maximumSharedBytes = 32 << 20
    /// Longest wait for another node's own figures. Reads that ask all nodes may take twice as long.
    private static let peerTimeout = Duration.seconds(1)
    private static let changeTimeout = Duration.seconds(12)
    /// Most requests that wait for a scan or for a search of messages.
    private static let maximumWaiting = 256

    unowned let server: HoldfastServer
    /// Start of the process, as monotonic time and in milliseconds since 1970.
    let started: (monotonic: Instant, wall: Int64)
    /// Time of the last change of the leader or of this node's role, in milliseconds since 1970.
    private(set) var roleSince: Int64
    private var shared: [ByteString: SharedAnswer] = [:]
    let scans: Scans
    /// Searches of messages. Only the first one runs.
    var searches: [MessageSearch] = []
    /// Number of reads from disk that are under way for the lags of groups.
    var lagLookUps = 0
    /// Whether the batch at a group's next offset is the marker of a transaction, if it has the size of one.
    var markers: [Place: Bool] = [:]
    /// Two earlier states of the commit times; `newer` was taken at the time `at`.
    var commitMarks = (older: HistogramSnapshot(), newer: HistogramSnapshot(), at: Instant.zero)

    init(_ server: HoldfastServer) {
        self.server = server
        scans = Scans(server.loop)
        started = (server.loop.now, server.loop.wallMilliseconds)
        roleSince = started.wall
    }

    var replica: Replica { server.node.replica }
    var broker: Broker { server.node.replica.broker }
    var own: NodeID { server.configuration.node }

    func onRoleChange() {
        roleSince = server.loop.wallMilliseconds
        shared = [:]
    }

    // MARK: Requests of callers

    func answer(_ request: HTTPRequest, _ reply: HTTPReply) {
        let answer = { (response: HTTPResponse) in
            var response = response
            response.headers = [("Cache-Control", "no-store"), ("X-Content-Type-Options", "nosniff")]
            reply.send(response)
        }
        let path = String(request.path.dropFirst(Self.prefix.count))
        guard let route = Self.routes[path] else {
            let words = "there is no \(request.path); there are \(Self.routes.keys.sorted().joined(separator: " "))"
            return answer(AdminProblem(404, "not-found", words).response)
        }
        let isChange = route == .change || route == .olderChange
        guard isChange == (request.method == "POST") else {
            let words = "\(request.path) takes \(isChange ? "POST" : "GET")"
            return answer(AdminProblem(405, "bad-request", words).response)
        }
        if isChange, let problem = request.contentTypeProblem { return answer(problem.response) }
        let body = isChange ? request.body : request.queryAsJSON
        switch route {
        case .own where path == "/access":
            answer(server.adminGuard.access(of: request, isLocal: reply.isLocal).response)
        case .own: carryOut(path, body, answer)
        case .gathered: share(path, body, answer) { carryOut(path, body, $0) }
        case .leading: share(path, body, answer) { read(path, body, $0) }
        case .change: change(path, body, afterCatchingUp(answer))
        case .olderChange where QueueRequest.handles(path): server.answerQueues(path, body, afterCatchingUp(answer))
        case .olderChange: server.answerMembership(path, body, answer)
        }
    }

    private func share(
        _ path: String, _ body: ByteSlice, _ answer: @escaping Answer, _ work: (@escaping Answer) -> Void
    ) {
        let question = ByteString(path + body.text)
        let scanned = path == "/topics" || path == "/queues" ? broker.topicCount : 0
        let lifetime = max(Self.sharedLifetime, Self.sharedLifetimePerTopic * scanned)
        if let known = shared[question] { return known.response.map(answer) ?? known.waiters.append(answer) }
        let entry = SharedAnswer()
        if shared.count >= Self.maximumShared { shared = [:] }
        shared[question] = entry
        work { [self] response in
            entry.response = response
            for waiter in [answer] + entry.waiters { waiter(response) }
            entry.waiters = []
            let bytes = shared.values.reduce(0) { $0 + ($1.response?.body.count ?? 0) }
            if bytes > Self.maximumSharedBytes { shared[question] = nil }
            server.loop.schedule(after: response.status == 200 ? lifetime : .zero) { [self, weak entry] in
                if shared[question] === entry { shared[question] = nil }
            }
        }
    }

    private func read(_ path: String, _ body: ByteSlice, _ answer: @escaping Answer) {
        let isAsked = server.ask(replica.leaderID, path, body, on: .api, within: Self.peerTimeout * 2) { [self] in
            $0.map(answer) ?? carryOut(path, body, answer)
        }
        if !isAsked { carryOut(path, body, answer) }
    }

    private func change(_ path: String, _ body: ByteSlice, _ answer: @escaping Answer) {
        let isAsked = server.ask(replica.leaderID, path, body, on: .api, within: Self.changeTimeout) {
            answer($0 ?? AdminProblem.noAnswer.response)
        }
        if !isAsked { carryOut(path, body, answer) }
    }

    /// Holds the answer to a change back until this node has applied the change, so that the caller can read it here.
    private func afterCatchingUp(_ answer: @escaping Answer) -> Answer {
        { [self] response in
            let finish = { [self] in
                shared = [:]
                answer(response)
            }
            guard response.status == 200, let leader = replica.leaderID, leader != own else { return finish() }
            ask([leader], "/entry", [:]) { [self] documents in
                wait(forEntry: documents[0]?["applied"]?.int ?? 0, attempts: 100, finish)
            }
        }
    }

    private func wait(forEntry index: Int64, attempts: Int, _ done: @escaping () -> Void) {
        if replica.appliedIndex >= index || attempts == 0 { return done() }
        server.loop.schedule(after: .milliseconds(10)) { [self] in
            wait(forEntry: index, attempts: attempts - 1, done)
        }
    }

    // MARK: Work on this node

    /// Answers a caller or another node. Only nodes ask for `/node`, `/clients` and `/entry`.
    func carryOut(_ path: String, _ body: ByteSlice, _ answer: @escaping Answer) {
        if path == "/outcome" { return server.answerOutcome(body, answer) }
        do throws(AdminProblem) {
            let given = try Parameters(body)
            guard path == "/group" || path.hasPrefix("/group/") else { return carryOut(path, given, answer) }
            expandGroupName(in: given) { [self] in carryOut(path, $0, answer) }
        } catch {
            answer(error.response)
        }
    }

    private func carryOut(_ path: String, _ given: Parameters, _ answer: @escaping Answer) {
        var given = given
        do throws(AdminProblem) {
            if Self.routes[path] == .change { return try carryOutChange(path, &given, answer) }
            switch path {
            case "/node": return answer(report.response)
            case "/entry": return answer(try entry(&given).response)
            case "/overview": return try overview(given, answer)
            default: break
            }
            guard scans.count + searches.count < Self.maximumWaiting else {
                throw AdminProblem(503, "busy", "node \(own) has too many requests of this kind; ask again")
            }
            scans.inTurn { [self, given] in beginRead(path, given, answer) }
        } catch {
            answer(error.response)
        }
    }

    private func beginRead(_ path: String, _ given: Parameters, _ answer: @escaping Answer) {
        var given = given
        do throws(AdminProblem) {
            switch path {
            case "/topics": try topics(&given, answer)
            case "/topic": try topic(&given, answer)
            case "/queues": try queues(&given, answer)
            case "/queue": try queue(&given, answer)
            case "/groups": try groups(&given, answer)
            case "/group": try group(&given, answer)
            case "/connections": try connections(&given, answer)
            case "/clients": try clients(&given, answer)
            case "/messages": try messages(&given, answer)
            case "/trace": try trace(&given, answer)
            default: throw AdminProblem(404, "not-found", "there is no \(path)")
            }
        } catch {
            answer(error.response)
        }
    }

    /// Members with which every answer to a read begins.
    var source: Document {
        ["node": own, "term": replica.term, "fromLeader": replica.isLeader, "time": server.loop.wallMilliseconds]
    }

    /// Encodes a document that may be large on another thread.
    func send(_ document: Document, _ answer: @escaping Answer) {
        replica.compute({ [whole = source + document] in whole.response }, answer)
    }

    /// Asks `nodes` at the same time; this node may be among them. A document is nil if its node does not answer.
    func ask(_ nodes: [NodeID], _ path: String, _ question: Document, _ done: @escaping ([JSONValue?]) -> Void) {
        let body = question.response.body
        var documents = [JSONValue?](repeating: nil, count: nodes.count)
        var missing = nodes.count
        for (place, node) in nodes.enumerated() {
            let take = { (response: HTTPResponse?) in
                documents[place] = response?.document
                missing -= 1
                if missing == 0 { done(documents) }
            }
            if node == own {
                carryOut(path, body, take)
            } else if !server.ask(node, path, body, on: .api, within: Self.peerTimeout, take) {
                take(nil)
            }
        }
    }

    /// All members, and this node even if it is none; sorted.
    var nodes: [NodeID] { Set(server.knownMembers + [own]).sorted() }

    func isVoter(_ node: NodeID) -> Bool { replica.raft.membership.voters.contains(node.rawValue) }
}

extension HTTPResponse {
    /// The JSON object in the body; nil if the response tells of an error.
    fileprivate var document: JSONValue? {
        do {
            return status == 200 ? .object(try body.jsonMembers()) : nil
        } catch {
            return nil
        }
    }
}
