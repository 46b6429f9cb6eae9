#pragma once
/// Keeps the descriptors 0 to 2 from being reused for a node's files and sockets.

#include <fcntl.h>
#include <initializer_list>
#include <unistd.h>

namespace understudy {

/// Opens /dev/null for each of stdin, stdout and stderr that is closed. The next file would
/// otherwise get that descriptor, and receive whatever the process prints.
inline void reserve_standard_descriptors() {
  // open() returns the lowest free descriptor.
  for (const int each : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO})
    if (::fcntl(each, F_GETFD) < 0) (void)::open("/dev/null", O_RDWR);
}

}  // namespace understudy
