import HoldfastBytes
import HoldfastReports
import Testing

struct ReportTests {
    @Test func aFieldHasTheNameOfItsProperty() {
        let port: Report<PortFields> = [\.protocol: "amqp", \.port: UInt16(5672), \.advertised: String?.none]
        #expect(port.jsonValue.encoded == #"{"protocol":"amqp","port":5672,"advertised":null}"#)
        #expect(port.port == 5672 && port.advertised == nil)
    }

    @Test func theFieldsOfANewerNodeSurviveAChange() throws {
        var list = Report<ListFields>(json: try JSONValue(parsing: #"{"queues":[{"new":1}],"later":true}"#))
        list.queues.append([\.name: "q"])
        #expect(list.jsonValue.encoded == #"{"queues":[{"new":1},{"name":"q"}],"later":true}"#)
    }

    @Test func aValueOfAnotherTypeIsAbsent() throws {
        let status = Report<StatusFields>(json: try JSONValue(parsing: #"{"leader":"1","disk":7,"voters":[1,null]}"#))
        #expect(status.leader == nil && status.disk == nil && status.voters.isEmpty)
    }
}
