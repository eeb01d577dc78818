import CCommit
import Commands
import Glibc

// The string is a C literal.
exit(Program.run(commit: unsafe String(cString: bored_commit())))
