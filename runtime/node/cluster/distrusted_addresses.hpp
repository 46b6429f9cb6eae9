#pragma once
/// Keeps a copy of a data directory apart from the cluster of its original.
///
/// Suppose that the volumes of nodes a and b are copied to rehearse a restore, and that the copies
/// start with a file that lists a, b and c at new addresses. Their view still has the original
/// address of c. If the copy of a dialed it, node c would conclude that a has moved, and the copy
/// would take the place of its original.
///
/// A node whose own address differs from that in its view therefore distrusts the stored address of
/// each peer that its file lists elsewhere. It also distrusts the addresses of the peers that the
/// file omits, unless the file or `--join` agrees with the view about where the cluster is. A node
/// that has merely moved loses little by that: it reaches the nodes of its file, and the others
/// dial it once the view has its new address.
///
/// The addresses are kept on the disk, because the view no longer shows the move once the copies
/// have committed their own addresses. The class is thread-safe. Functions with a disk block.

#include <understudy/config.hpp>

#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/ports/disk.hpp"

#include <mutex>
#include <set>
#include <string>
#include <string_view>

namespace understudy {

/// The end of the dial error for a distrusted address, and what the operator can do about it.
inline constexpr std::string_view not_dialed_text = "not dialed by a node with a new address";
inline constexpr std::string_view not_dialed_advice =
    "if the node has moved, list the other nodes in its file, or pass --join; if it is a copy, do "
    "neither, because a copy that rejoins replaces its original";

class distrusted_addresses {
 public:
  /// Creates a set that stays empty, for a node without an address.
  distrusted_addresses() = default;
  /// Loads the set of the node `self`, which `cluster` must list. Call before open_directory_id(),
  /// which removes the signs of a file-level copy.
  distrusted_addresses(disk& storage, const cluster_config& cluster, const std::string& self);

  /// Adds the addresses of `view` that this node must not dial. They are durable when the function
  /// succeeds, and count even if it fails. Call before the node stores or uses `view`.
  status follow(disk& storage, const cluster_view& view);
  /// Trusts `address` again, because an admitted peer has announced it or a seed has named it. The
  /// next follow() stores that, or nodes that have moved back would distrust each other forever.
  void confirm(const std::string& address);

  /// Returns true if this node is at a new address, and its configuration leads to no node of
  /// `view`. Such a node may be a copy, and does not act on the world until a view has its address.
  bool is_apart_from(const cluster_view& view) const;

  bool contains(const std::string& address) const;
  bool empty() const;

 private:
  bool has_moved_from(const cluster_view& view) const;
  bool agrees_with(const cluster_view& view) const;

  node_id self_;
  std::string own_address_;
  std::map<node_id, std::string> listed_;  ///< The addresses of the other nodes in the file.
  std::set<std::string> seeds_;
  /// True if the original files run with a file that lists only this node, and without `--join`.
  bool is_sole_founder_ = false;

  mutable std::mutex mutex_;
  std::set<std::string> addresses_;
  std::set<std::string> confirmed_;
  bool has_unstored_ = false;
};

/// Returns the addresses that the data directory distrusts, or none if the file is unreadable.
std::set<std::string> load_distrusted_addresses(disk& storage);

}  // namespace understudy
