package launcher

import "os"

// readAvailable is never called: workers do not run on Windows.
func readAvailable(*os.File, []byte) int { return 0 }
