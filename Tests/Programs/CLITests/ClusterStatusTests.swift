import HoldfastBytes
import HoldfastReports
import HoldfastSystemIO
import Testing

@testable import HoldfastCLICore

struct ClusterStatusTests {
    private func address(_ node: Int) throws -> AdminAddress {
        AdminAddress(host: "127.0.0.1", port: try #require(UInt16("808\(node)")), tls: nil)
    }

    private func responded(_ node: Int, leader: Int?, term: Int, role: String = "follower") throws -> NodeReport {
        let followers = #"[{"node":2,"lag":0},{"node":3,"lag":17}]"#
        let text = """
            {"node":\(node),"role":"\(role)","term":\(term),"leader":\(leader.map { "\($0)" } ?? "null"),"commit":90,
            "applied":\(90 - node),"ready":true,"followers":\(role == "leader" ? followers : "[]"),
            "links":[{"node":2,"reachable":false},{"node":\(4 - node),"reachable":true}],
            "voters":[1,2,3],"reachableVoters":2,"intakeStopped":\(role == "leader"),
            "disk":{"free":\(node * 1_500_000),"total":100000000,"minimum":2000000,"low":\(node == 1)},
            "topics":[{"name":"orders","partitions":2,"records":5,"bytes":1234,"copies":3}],
            "groups":[{"name":"billing","members":2,"partitions":2,"lag":41}]}
            """
        return .responded(try address(node), try JSONValue(parsing: text))
    }

    @Test func theLeaderIsTheNodeThatAMajorityNames() throws {
        let status = ClusterStatus(nodes: [
            try responded(1, leader: 1, term: 4, role: "leader"), .unreachable(try address(2), "off"),
            try responded(3, leader: 1, term: 4),
        ])
        #expect(status.leader == 1 && status.term == 4)
        let table = """
            NODE  ROLE         TERM  LEADER  COMMIT  APPLIED  LAG  READY  PEERS           DISK FREE      ADMIN
            1     leader       4     1       90      89       0    yes    cannot reach 2  1.4 MiB (low)  127.0.0.1:8081
            ?     unreachable  -     -       -       -        -    no     -               -              \
            127.0.0.1:8082 (off)
            3     follower     4     1       90      87       17   yes    cannot reach 2  4.3 MiB        127.0.0.1:8083

            TOPIC   PARTITIONS  RECORDS  BYTES  COPIES
            orders  2           5        1,234  3, ack after 3 (only 2 reachable)

            GROUP    MEMBERS  PARTITIONS  LAG
            billing  2        2           41

            leader: node 1, term 4; 2 of 3 nodes answered

            """
        #expect(status.table.hasPrefix(table))
        let json = try JSONValue(parsing: status.json.encoded)
        #expect(json["leader"]?.int == 1 && json["term"]?.int == 4)
        #expect(json["nodes"]?.elements.map { $0["reachable"]?.flag } == [true, false, true])
        #expect(json["nodes"]?.elements[2]["id"]?.int == 3 && json["nodes"]?.elements[2]["applied"]?.int == 87)
        #expect(json["topics"]?.elements.first?["name"]?.text == "orders")
        #expect(json["groups"]?.elements.first?["lag"]?.int == 41)
    }

    @Test func theLeadersAnswerIsPreferred() throws {
        let reports = [
            try responded(1, leader: nil, term: 9), try responded(2, leader: 3, term: 5),
            try responded(3, leader: 3, term: 5, role: "leader"),
        ]
        #expect(NodeReport.mostCurrent(of: reports)?.document?.node == 3)
        #expect(NodeReport.mostCurrent(of: Array(reports.prefix(2)))?.document?.node == 2)
        let alone = ClusterStatus(nodes: [
            .unreachableMember(1, via: try address(3)), .unreachableMember(2, via: try address(3)), reports[2],
        ])
        #expect(alone.leader == 3)
    }

    @Test func aCopyIsShownWithItsProgress() throws {
        let text = """
            {"node":1,"role":"leader","term":4,"leader":1,"followers":[
            {"node":2,"copy":{"source":"log","done":30,"total":200}},{"node":3,"copy":null},
            {"node":4,"copy":{"source":"snapshot","done":1500000,"total":4500000}}]}
            """
        let table = ClusterStatus(nodes: [.responded(try address(1), try JSONValue(parsing: text))]).table
        #expect(table.contains("node 2 is copying the log: 30 of 200 entries, 15 %\nnode 4 is copying a snapshot: "))
        #expect(table.contains("1.4 MiB of 4.3 MiB, 33 %"))
    }

    @Test func aNewNodeIsALearnerBeforeItsOwnLogSaysSo() throws {
        let leader = #"{"node":1,"role":"leader","term":4,"leader":1,"commit":90,"voters":[1],"learners":[2]}"#
        let new = #"{"node":2,"role":"follower","term":4,"leader":1,"commit":5,"member":false}"#
        let table = ClusterStatus(nodes: [
            .responded(try address(1), try JSONValue(parsing: leader)),
            .responded(try address(2), try JSONValue(parsing: new)),
        ]).table
        #expect(table.contains("learner") && !table.contains("not a member"))
    }

    @Test func thereIsNoLeaderWithoutAMajority() throws {
        let reports: [[NodeReport]] = [
            [try responded(1, leader: 1, term: 4), .unreachable(try address(2), ""), .unreachable(try address(3), "")],
            [
                try responded(1, leader: 1, term: 4), try responded(2, leader: 1, term: 3),
                try responded(3, leader: nil, term: 5),
            ],
            [try responded(1, leader: 1, term: 4), try responded(2, leader: 2, term: 5)],
        ]
        for nodes in reports {
            let status = ClusterStatus(nodes: nodes)
            #expect(status.leader == nil)
            #expect(status.json["leader"] == .null)
            #expect(status.table.contains("no leader is known to a majority"))
        }
    }
}
