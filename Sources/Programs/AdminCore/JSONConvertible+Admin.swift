import HoldfastBytes
import HoldfastGatewayCore
import HoldfastPorts
import HoldfastReports
import HoldfastSystemIO

extension JSONConvertible {
    package var response: HTTPResponse { .json(jsonValue.encoded + "\n") }
}

extension NodeID: JSONConvertible { package var jsonValue: JSONValue { rawValue.jsonValue } }

extension Traffic: JSONConvertible {
    package var jsonValue: JSONValue {
        let counts: Report<TrafficFields> = [
            \.messagesIn: recordsIn, \.bytesIn: bytesIn, \.messagesOut: recordsOut, \.bytesOut: bytesOut,
        ]
        return counts.jsonValue
    }

    /// Adds up one report for each of `nodes`, and names the nodes whose report is not nil.
    package static func sum(_ reports: [Report<TrafficFields>?], of nodes: [NodeID]) -> Report<TrafficFields> {
        func sum(_ field: Report<TrafficFields>.Member<Int64>) -> Int64 {
            reports.reduce(0) { $0 &+ ($1?[field] ?? 0) }
        }
        let reporting = zip(nodes, reports).filter { $0.1 != nil }.map(\.0)
        return [
            \.messagesIn: sum(\.messagesIn), \.bytesIn: sum(\.bytesIn), \.messagesOut: sum(\.messagesOut),
            \.bytesOut: sum(\.bytesOut), \.nodes: reporting,
        ]
    }
}
