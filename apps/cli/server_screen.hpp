#pragma once
/// Keeps a command from believing a former node, and from sending it secrets or records.
///
/// Suppose that a was removed, and is still in the operator's file. The certificate of a is valid,
/// so TLS alone would accept a program that listens there and collects secrets. A command therefore
/// first asks all nodes of the file, without the secret, which keys the cluster has revoked or
/// pinned. One answer from b or c exposes a.

#include <understudy/config.hpp>

#include "runtime/core/transport/client_credentials.hpp"

namespace understudy {

/// Asks the nodes of `file` in parallel, and blocks for at most 1 s. Does nothing unless the
/// command uses TLS. Call before any other thread calls a node.
void screen_servers(const cluster_config& file);

/// Returns `credentials` with a check against the answers that screen_servers() has received.
client_credentials screened(const client_credentials& credentials);

}  // namespace understudy
