#pragma once
/// The cluster view: an immutable, versioned description of the nodes of a cluster and of the nodes
/// that store each partition.
///
/// The view is the only node list of a running node. The metadata group commits each version, and
/// every node stores a version before it acts on that version (actors/cluster/metadata/). The view
/// has one assignment for each partition, singleton and group of virtual addresses. Replicas follow
/// their assignment by themselves, so no request depends on the metadata group.
///
/// Source: the tablet table of ScyllaDB, and the versioned layout of Garage.

#include "messages/ids.hpp"
#include "runtime/core/config/patterns.hpp"
#include "runtime/node/cluster/priorities.hpp"

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// The name of the built-in leader-follower service that stores the cluster view.
inline constexpr std::string_view metadata_group_name = "_metadata";

/// Describes one node of the cluster.
struct peer {
  /// The node's id, which is derived from the name by node_id_of().
  node_id id;
  /// The node's unique name.
  std::string name;
  /// The address of the node's links as "host:port". Empty if the node uses no sockets.
  std::string address = {};
  /// The address of the node's HTTP API as "host:port", or empty.
  std::string admin = {};
  /// The node's failure domain, such as a rack. Empty if the node names no zone.
  std::string zone = {};
  /// Names the machine that the node shares with other nodes. Empty if the node shares no machine.
  std::string host = {};
  /// The node's share of the replicas, relative to the other nodes.
  std::uint32_t weight = 1;
  node_membership membership = node_membership::active;
  /// False if the node has no network interface for virtual addresses.
  bool can_hold_addresses = true;
  /// The DNS name that the node's certificate must contain. Empty means NODE.node.CLUSTER.
  std::string certificate_name = {};
  /// The SHA-256 hash of the node's public key, if the cluster has issued the node's certificate.
  std::string key_hash = {};
  /// The sorted names of the placed groups that the node's program does not run.
  std::vector<std::string> missing_groups = {};
  /// True if the node votes in the groups of the services, but stores none of their records. Never
  /// changes while the node is in the cluster.
  bool is_witness = false;
  /// The hashes of the public keys that the node has used with certificates from the operator,
  /// oldest first. Removing the node revokes all of them.
  std::vector<std::string> file_keys = {};
  /// The hosts that the cluster has checked at the node's join, and signs in each renewal.
  std::vector<std::string> certified_hosts = {};
  /// The version of the view in which the current holder of the name has joined, or 0 for a node of
  /// the first view. A process with an older view is a former holder (former_member_mark.hpp).
  std::uint64_t joined_at = 0;
  /// The addresses of the node's frontends as "host:port", by their keys, such as "dns".
  std::map<std::string, std::string> frontends = {};
  /// The id of the node's newest data directory (former_member_mark.hpp), or 0 if none is known.
  std::uint64_t directory_id = 0;
  /// The hash of the last file that the node has applied or founded the cluster with, or 0.
  std::uint64_t file_hash = 0;
  /// True if the node's removal waits, however long, until the node has passed on its writes.
  bool keeps_writes = false;

  friend bool operator==(const peer&, const peer&) = default;
};

/// The step of a move. actors/cluster/metadata/placement/move_steps.hpp has the transitions.
enum class move_phase : std::uint8_t {
  none,
  /// Multi-writer: the joining node copies the records, and counts toward no quorum.
  copying,
  /// Raft: the leader adds the joining nodes and removes the retiring nodes. Multi-writer and
  /// lease: the joining node merges with at least half of the previous replicas.
  switching,
  /// Raft: a forced recovery compares the logs of the replicas, which neither vote nor append.
  frozen,
};

/// The nodes of one partition or lease group, and the move that is in progress.
struct assignment {
  /// The version of the view that last changed this assignment, or 1 for the initial assignment.
  std::uint64_t version = 1;
  /// The replicas, in the order of preference. In the step `switching`, the new replicas.
  std::vector<node_id> replicas = {};
  move_phase step = move_phase::none;
  /// The nodes that the move adds. Only a reversal or a recovery of a Raft group has several.
  std::vector<node_id> joining = {};
  /// The replica that the move removes, or none.
  node_id leaving = {};
  /// In the step `switching`, the replicas before the move.
  std::vector<node_id> previous = {};
  /// Former replicas that must keep their data: until the Raft group has removed them, or until
  /// they have handed over their multi-writer entries, which may outlast the move.
  std::vector<node_id> retiring = {};
  /// Multi-writer, in the step `switching`: the id of the directory that has copied the records.
  std::uint64_t joining_disk = 0;
  /// The assignment version that added each node. The initial replicas are not listed.
  std::map<node_id, std::uint64_t> added_at = {};
  /// True once a move, or the end of a forced recovery, has proven that the group exists. An empty
  /// group is then never bootstrapped.
  bool is_bootstrapped = false;
  bool is_reversal = false;  ///< True if the move leads back from a cancelled move.
  /// The bytes of memory that the joining node sets aside for the records.
  std::uint64_t joining_memory = 0;
  /// Raft, in the move that ends a forced recovery: the id of the directory whose log is kept.
  std::uint64_t surviving_disk = 0;
  std::uint32_t recoveries = 0;  ///< The number of forced recoveries of this group.

  bool has_replica(node_id node) const;
  /// Returns true if `node` may have data of the partition, as a current, future or former replica.
  bool involves(node_id node) const;
  /// Returns all nodes for which involves() is true, starting with `replicas`.
  std::vector<node_id> involved_nodes() const;
  /// Returns the assignment version that added `node`, or 1 for an initial replica.
  std::uint64_t since(node_id node) const;
  bool is_moving() const { return step != move_phase::none; }
  /// Multi-writer: returns true from a forced recovery until a replica has reported its start.
  /// Only during that time may the replicas start without the data that the partition once had.
  bool is_recovering() const { return recoveries > 0 && !is_bootstrapped; }

  friend bool operator==(const assignment&, const assignment&) = default;
};

/// A join token. The view does not contain the token's secret.
struct join_token {
  std::string secret_hash;         ///< The result of hash_secret().
  std::int64_t expires_at_ms = 0;  ///< In milliseconds since the Unix epoch.
  std::string replaces = {};       ///< The node that the token may replace, or empty.
  std::string creator = {};        ///< The name of a user. Empty for an anonymous client.
  std::uint32_t uses = 1;          ///< The number of nodes that the token admits.
  /// The hosts that the cluster signs for these nodes, besides their addresses.
  std::vector<std::string> hosts = {};
  std::vector<std::string> admitted_keys = {};  ///< The key hashes of the nodes that have joined.
  bool is_revoked = false;

  /// Returns the name by which operators refer to the token: the last 12 digits of the hash.
  std::string id() const;
  /// Returns true if the token admits a further node at `time_ms`.
  bool is_usable(std::int64_t time_ms) const {
    return !is_revoked && time_ms < expires_at_ms && admitted_keys.size() < uses;
  }

  friend bool operator==(const join_token&, const join_token&) = default;
};

/// The cluster's settings or users. A change names the version on which it is based
/// (compare-and-set), so that a repeated or delayed change cannot undo a later change.
struct versioned_text {
  std::string text = {};
  /// The version of the view that last changed the text, or 0 for the text of a new cluster.
  std::uint64_t version = 0;

  friend bool operator==(const versioned_text&, const versioned_text&) = default;
};

/// Immutable bytes that the copies of a view share.
class shared_bytes {
 public:
  shared_bytes() = default;
  explicit shared_bytes(std::string bytes)
      : bytes_(std::make_shared<const std::string>(std::move(bytes))) {}

  std::string_view get() const { return bytes_ ? *bytes_ : std::string_view{}; }

  friend bool operator==(const shared_bytes& a, const shared_bytes& b) {
    return a.bytes_ == b.bytes_ || a.get() == b.get();
  }

 private:
  std::shared_ptr<const std::string> bytes_;
};

/// The distance by which a singleton's epoch jumps when the highest earlier epoch is unknown.
inline constexpr std::uint64_t epoch_jump = 1'000'000'000;

/// Keeps two copies of a cluster from both acting on the world. See actors/cluster/backup/hold.hpp.
struct work_hold {
  /// Counts the changes (compare-and-set), so that a delayed command cannot undo a later one.
  std::uint64_t version = 0;
  /// Names the work that a restored cluster holds until `restore --resume`. Otherwise empty.
  std::string work = {};
  std::int64_t since_ms = 0;    ///< Since when holds_work() is true, or 0.
  bool is_frozen = false;       ///< True from `backup --freeze` until `backup --unfreeze`.
  std::uint64_t epoch_min = 0;  ///< No singleton starts in a lower epoch.
  bool is_copy = false;         ///< True for good once the cluster has another cluster's data.

  bool holds_work() const { return !work.empty() || is_frozen; }

  friend bool operator==(const work_hold&, const work_hold&) = default;
};

/// One version of the cluster's nodes and of the assignment of partitions to nodes.
struct cluster_view {
  /// The assignments of one service, singleton or group of virtual addresses.
  struct placement {
    move_protocol protocol = move_protocol::consensus;
    /// The number of replicas of each partition. 0 means all nodes. The planner chooses the size of
    /// the metadata group and of lease groups by itself.
    std::uint32_t replication_factor = 0;
    /// For a group of virtual addresses, the service whose leader the addresses follow.
    std::string follows = {};
    /// The assignment of each partition.
    std::vector<assignment> partitions = {};

    /// Returns true if one leader orders the requests of each partition, as in the metadata group.
    bool has_total_order() const { return protocol == move_protocol::consensus; }
    /// Returns true if several replicas of a partition execute writes.
    bool has_several_writers() const { return protocol == move_protocol::merge; }
    /// Returns true if the nodes store no records, and only grant the lease of a singleton or of
    /// virtual addresses.
    bool is_lease() const { return protocol == move_protocol::lease; }

    friend bool operator==(const placement&, const placement&) = default;
  };

  /// Orders the views of a cluster. The upper 16 bits are the generation, which is 0 in a view that
  /// was built from a configuration file, and increases with each forced recovery.
  std::uint64_t version = 1;
  /// All nodes of the cluster, sorted by name.
  std::vector<peer> nodes = {};
  /// The leader election priorities that differ from the default.
  priority_map priorities = {};
  /// The placements by group name. A service without a placement runs on all nodes.
  std::map<std::string, placement, std::less<>> placements = {};
  /// The names of the most recently removed nodes, oldest first.
  std::vector<std::string> removed_nodes = {};
  /// The settings that all nodes share (runtime/config_file/shared_settings.hpp).
  versioned_text settings = {};
  std::vector<join_token> tokens = {};
  /// How long a node may be unreachable before its replicas are rebuilt on other nodes.
  std::uint32_t rebuild_after_ms = 0;
  /// True if the node has built the view from its configuration file, and still waits for `init` or
  /// for its cluster. No replica runs under such a view.
  bool is_provisional = false;
  /// The users, as written by user_table::to_toml(). The text may be empty.
  versioned_text users = {};
  /// The hashes of the keys of removed and replaced nodes, oldest first.
  std::vector<std::string> revoked_keys = {};
  /// A hash of the authority with which the cluster signs, or empty. A change starts the renewals.
  std::string authority_id = {};
  /// True after `nodes pause`: no move starts, and the moves in progress copy no data.
  bool are_moves_paused = false;
  /// By the name in a certificate: the time up to which all certificates issued are revoked, in
  /// milliseconds since the Unix epoch. Suppose that the certificate of c is renewed while c is
  /// down, and that c is then stolen. The cluster has never seen the new key, so `revoked_keys`
  /// lacks it.
  std::map<std::string, std::int64_t> revoked_names = {};
  /// The layouts in which the program's versions store data, as written by encode_catalog()
  /// (schema_catalog.hpp). May be empty.
  shared_bytes schemas = {};
  /// The newest of the nodes' `file_hash`, or 0. The command `settings apply` does not change it.
  std::uint64_t file_hash = 0;
  /// By name: the version of the view that has last deleted the service (service_files.hpp).
  std::map<std::string, std::uint64_t> deleted_services = {};
  work_hold hold = {};
  /// True if no node was last seen with release 0.1.0. A controller of that release drops the
  /// field, so a rollback resets it.
  bool is_upgraded = false;

  /// Returns the node with the id `node`, or null if the view has no such node.
  const peer* find(node_id node) const;
  /// Returns the assignment of partition number `partition` of `group`, or null if there is none.
  const assignment* find_assignment(std::string_view group, std::uint32_t partition) const;
  /// Returns the replicas of a partition. Returns all nodes if `group` has no placement.
  std::vector<node_id> replicas_of(std::string_view group, std::uint32_t partition) const;
  /// Returns a copy of a partition's assignment, or one to all nodes if `group` has no placement.
  assignment assignment_of(std::string_view group, std::uint32_t partition) const;
  /// Returns true if an active node does not run `group`, as during an upgrade that adds or removes
  /// the group.
  bool is_missing_somewhere(std::string_view group) const;
  /// Returns true if no active node runs `group` any more. A dropped group keeps its placement for
  /// a rollback, but does not move, and delays no drain or removal.
  bool is_dropped(std::string_view group) const;
  /// Returns true if a node may use the key with the hash `key_hash`. A certificate from the
  /// cluster's own authority counts only for a key that the view pins, because the authority's key
  /// lies on the disks of current and former nodes.
  bool accepts_key(const std::string& key_hash, bool is_from_cluster) const;
  /// Returns true if one of a certificate's `names` was revoked after `issued_ms`. Spares the keys
  /// of the current nodes, because a leaving node must hand over its replicas, and a replacement
  /// has received its certificate before its join.
  bool has_revoked_name(const std::vector<std::string>& names, const std::string& key_hash,
                        std::int64_t issued_ms) const;
  /// Returns true if the cluster has revoked the keys of `node`, and accepts no newer key of it.
  bool is_revoked(const peer& node) const;
  std::uint32_t generation() const { return static_cast<std::uint32_t>(version >> 48); }

  /// Throws invariant_violation if the view is inconsistent.
  void check_invariants() const;

  friend bool operator==(const cluster_view&, const cluster_view&) = default;
};

/// Returns the version of the first view of `generation`.
constexpr std::uint64_t first_view_version(std::uint32_t generation) {
  return (std::uint64_t{generation} << 48) + 1;
}

/// A shared reference to an immutable view.
using view_ptr = std::shared_ptr<const cluster_view>;

/// Holds the current view of one node. Thread-safe.
class view_cell {
 public:
  /// Returns the current view. Before the first publish(), the view has version 0 and no nodes.
  view_ptr current() const;
  /// Makes `next` the current view. Returns false, and changes nothing, unless `next` is newer.
  bool publish(cluster_view next);
  /// Returns the version of the first committed view since the start of the node, or 0.
  std::uint64_t first_version() const;
  /// Records the view version in the latest heartbeat of `node`.
  void record_peer_version(node_id node, std::uint64_t version);
  /// Returns the names of the nodes that are not known to have the view `version` or a newer view.
  /// `self` is the local node.
  std::vector<std::string> nodes_behind(std::uint64_t version, node_id self) const;

 private:
  mutable std::mutex mutex_;
  std::map<node_id, std::uint64_t> peer_versions_;
  std::uint64_t first_version_ = 0;
  view_ptr current_ = std::make_shared<const cluster_view>(cluster_view{.version = 0});
};

}  // namespace understudy
