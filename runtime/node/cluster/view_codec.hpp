#pragma once
/// Encodes cluster views for the network, and stores a node's newest committed view in the file
/// `cluster-view` of the data directory.

#include <understudy/error.hpp>

#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/ports/disk.hpp"

#include <string>
#include <string_view>

#include "messages/cluster.capnp.h"

namespace understudy {

inline const auto& view_file = *new std::string{"cluster-view"};

/// The maximum number of nodes in a cluster.
inline constexpr std::size_t cluster_nodes_max = 256;

/// Copies `names` into `to`, which must have the same size.
void write_names(const std::vector<std::string>& names, capnp::List<capnp::Text>::Builder to);
std::vector<std::string> read_names(capnp::List<capnp::Text>::Reader from);
void write_text(const versioned_text& from, message::ClusterView::VersionedText::Builder to);
versioned_text read_text(message::ClusterView::VersionedText::Reader from);
void write_hold(const work_hold& from, message::ClusterView::Hold::Builder to);
work_hold read_hold(message::ClusterView::Hold::Reader from);
void write_token(const join_token& token, message::ClusterView::Token::Builder to);
join_token read_token(message::ClusterView::Token::Reader from);
void write_node(const peer& node, unsigned priority, message::ClusterNode::Builder to);
peer read_node(message::ClusterNode::Reader from);
void write_placement(const std::string& group, const cluster_view::placement& placement,
                     message::ClusterView::Placement::Builder to);
cluster_view::placement read_placement(message::ClusterView::Placement::Reader from);

/// Returns `view` as a packed Cap'n Proto message.
std::string encode_view(const cluster_view& view);
/// Decodes the output of encode_view(). Errors: corrupted, newer_format.
result<cluster_view> decode_view(std::string_view bytes);

/// Atomically replaces the stored view. Blocks until the view is durable. Also allocates the space
/// for the next view, because only a newer view can move replicas off a full disk.
status store_view(disk& storage, const cluster_view& view, const std::string& file = view_file);
/// Reads the stored view. Blocks. Errors: not_found, corrupted, newer_format, disk errors.
result<cluster_view> load_view(disk& storage, const std::string& file = view_file);

}  // namespace understudy
