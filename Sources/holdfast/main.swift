import CLI
import CLICore

CommandLineTool.holdfast.main()
