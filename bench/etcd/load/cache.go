package main

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// cacheFiles keeps the files that the members have mapped in the page cache until this process exits. Some virtual machines
// evict pages within seconds although memory is free, and chance would then decide which store reads from the disk.
func (c *cluster) cacheFiles() {
	isCached := map[string]bool{}
	for _, pid := range c.Pids {
		mappings, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
		c.check(err)
		for line := range strings.SplitSeq(string(mappings), "\n") {
			if _, path, isFile := strings.Cut(line, " /"); isFile && !isCached[path] {
				isCached[path] = true
				cacheFile("/" + path)
			}
		}
	}
}

// cacheFile ignores errors: the file may have been deleted, and beyond `ulimit -l` it is still read, though not locked.
func cacheFile(path string) {
	file, err := os.Open(path)
	if err != nil {
		return
	}
	defer file.Close()
	if info, err := file.Stat(); err == nil {
		content, _ := unix.Mmap(int(file.Fd()), 0, int(info.Size()), unix.PROT_READ, unix.MAP_SHARED|unix.MAP_POPULATE)
		_ = unix.Mlock(content)
	}
}
