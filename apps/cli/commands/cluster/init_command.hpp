#pragma once
/// The creation of a cluster, which the commands `init` and `restore` share.

#include <understudy/config.hpp>
#include <understudy/error.hpp>

#include <string>

namespace understudy {

/// Creates the cluster unless it exists, and returns a sentence that says which, once the first
/// view is committed. With `is_on_hold`, the cluster never acts on the world before a restore.
result<std::string> create_listed_cluster(const cluster_config& config, bool is_on_hold);

}  // namespace understudy
