#pragma once
/// Counts the cores that the process may use, and derives the default of `http_threads`.

#include <cstddef>

namespace understudy {

/// Returns the number of cores in the affinity mask of the calling thread, or the CPU quota of the
/// process's cgroup if that is smaller. A container often sees far more cores than its quota.
double available_cores();

/// Returns the number of HTTP threads for one of `sharing_nodes` nodes that share `cores`: a
/// quarter of the node's cores, from 1 to 4.
///
/// The other cores are for the event loop, the disk and the kernel. An HTTP thread spends about
/// three times as long on a call as the event loop does, so a fifth thread would only wait for the
/// loop, and would make the batches smaller.
unsigned default_http_threads(double cores, std::size_t sharing_nodes);

}  // namespace understudy
