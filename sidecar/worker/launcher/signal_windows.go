package launcher

import "syscall"

func signalNamed(string) syscall.Signal { return 0 }
