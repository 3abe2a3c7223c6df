import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastMonitoring
import HoldfastNode
import HoldfastPorts
import HoldfastQueues
import HoldfastReports
import HoldfastSystemIO

/// Requests that help to explain an incident: the last minutes of traffic, the route of a key, and muting.
final class DiagnosticsResource: AdminHandler {
    /// Path at which a node hands its newest samples to the others.
    static let copyPath: ByteString = "/samples/copy"
    private static let sampleMilliseconds: Int64 = 5_000
    private static let maximumSamples = 61
    private static let maximumQueues = 1_000

    let context: AdminContext
    let named: HistoryResource
    /// Recent counters of each node, as `openapi/diagnostics.json` describes them. The copies from other nodes keep the
    /// past rates complete when such a node is unreachable or has restarted.
    private var samples: [Int64: [JSONValue]] = [:]

    init(_ context: AdminContext, _ lags: GroupLagReader) {
        self.context = context
        named = HistoryResource(context, lags)
        scheduleSample()
    }

    /// All nodes take their samples at the same times of day, so that the samples can be added up.
    private func scheduleSample() {
        let now = hub.agreedMilliseconds
        let step = Self.sampleMilliseconds
        let time = ((now + step / 10) / step + 1) * step
        context.loop.schedule(after: .milliseconds(time - now)) { [weak self] in self?.sample(time: time) }
    }

    private func sample(time: Int64) {
        let traffic = totalTraffic
        let commits = context.commitTimes.snapshot()
        let counts = [traffic.recordsIn, traffic.recordsOut, traffic.bytesIn, traffic.bytesOut].map(\.jsonValue)
        let waited = commits.sum.converted(from: .nanoseconds, to: .microseconds)
        let new = JSONValue.array([time.jsonValue] + counts + [commits.count.jsonValue, waited.jsonValue])
        let last = samples[Int64(localID.rawValue)]?.last
        let latest: Report<SampleFields> = [\.node: localID, \.samples: [last, new].compactMap { $0 }]
        merge([latest])
        // A node without traffic sends nothing.
        if let last, Array(last.elements.dropFirst().prefix(counts.count)) != counts {
            context.forwarder.gather(Self.copyPath, ["nodes": [latest]], from: nodes.filter { $0 != localID }) { _ in }
        }
        named.sample(time: time, keeping: Self.maximumSamples)
        scheduleSample()
    }

    /// Adds the samples of some nodes, and forgets those that are too old.
    private func merge(_ series: [Report<SampleFields>]) {
        for one in series { samples[one.node, default: []] += one.samples }
        let oldest = hub.agreedMilliseconds - Self.sampleMilliseconds * Int64(Self.maximumSamples)
        let time = { (sample: JSONValue) in sample.elements.first?.int ?? 0 }
        samples = samples.compactMapValues { all in
            let kept = all.filter { time($0) > oldest }.uniqued(by: time).sorted { time($0) < time($1) }
            return kept.isEmpty ? nil : Array(kept.suffix(Self.maximumSamples))
        }
    }

    private var samplesDocument: Report<SampleFields> {
        let series = nodes.map { node -> Report<SampleFields> in
            [\.node: node, \.samples: samples[Int64(node.rawValue)] ?? []]
        }
        return [\.nodes: series]
    }

    func receiveSamples(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        merge(parameters.take("nodes")?.elements.map(Report.init(json:)) ?? [])
        respond(Document([]).response)
    }

    func reportSamples(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        respond(samplesDocument.response)
    }

    func history(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        try parameters.finish()
        context.forwarder.gather("/samples", [:], from: nodes, as: SampleFields.self) { [self] documents in
            merge(documents.flatMap { $0?.nodes ?? [] })
            respond(samplesDocument.response)
        }
    }

    func reportEvents(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        send(list: [\.events: context.alarms.events.documents], respond)
    }

    func listEvents(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        try parameters.finish()
        let nodes = nodes
        let caller = parameters.caller
        context.forwarder.gather("/node/events", [:], from: nodes, as: ListFields.self) { [self] documents in
            let all = documents.flatMap { $0?.events ?? [] }
            let events = RecentEvents.merge(all.compactMap { RecentEvents.redact($0, for: caller) })
            send(list: [\.missing: zip(nodes, documents).filter { $0.1 == nil }.map(\.0), \.events: events], respond)
        }
    }

    func queueHistory(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.qualifiedName()
        try parameters.finish()
        respond((["samples": replica.leader?.queues?.samples(of: name) ?? []] as Document).response)
    }

    func route(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.qualifiedName()
        let key = try parameters.shortString("key") ?? ""
        if let text = try parameters.text("headers", maximumBytes: 4_096)?.description {
            do {
                parameters.put("headers", try JSONValue(parsing: text))
            } catch {
                throw .badRequest("'headers' is \(error)")
            }
        }
        let headers = try parameters.arguments("headers")
        try readQueues(parameters, respond) { [caller = parameters.caller] manager throws(AdminError) in
            try AdminError.converting { () throws(QueueError) in
                let names = try manager.queues(reachedFrom: name, key: key, headers: headers)
                    .filter { caller.sees(name.sibling($0)) }
                let document: Report<RouteFields> = [
                    \.queues: names.prefix(Self.maximumQueues).sorted(), \.total: names.count,
                ]
                respond(document.response)
            }
        }
    }

    func mute(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        // The default exchange has an empty name.
        guard let name = try parameters.shortString("name") else { throw .badRequest("'name' is missing") }
        let muted = MutedName(name, isExchange: try parameters.choice("kind", "queue", "exchange") == "exchange")
        let host = try parameters.shortString("vhost") ?? "/"
        let isMuted = parameters.path == "/mute"
        try changeQueues(parameters, respond) { [self] manager in
            manager.mute(muted, in: host, isMuted: isMuted, completion(respond))
        }
    }

    func listMuted(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        try readQueues(parameters, respond) { [self] _ in
            computeList(respond) { [hosts = broker.virtualHosts.all] in
                let all = hosts.flatMap { host in host.muted.map { (host.name, $0) } }
                let rows = all.page { host, one in
                    let kind = one.isExchange ? "exchange" : "queue"
                    return ([\.kind: kind, \.name: one.name, \.vhost: host] as Report<SubjectFields>).jsonValue
                }
                return [\.muted: rows]
            }
        }
    }
}
