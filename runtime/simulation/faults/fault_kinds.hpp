#pragma once
/// The catalog of the faults that the simulator can inject. One table gives each kind's name in
/// plan files, number of target nodes, valid strengths (`amount`), and relative frequency in
/// randomly generated fault plans.

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace understudy {

/// The kinds of faults. The comments refer to the fields `nodes` and `amount` of struct `fault`.
enum class fault_kind : std::uint8_t {
  // -- Process faults, applied to each of `nodes`.
  crash,  ///< Power loss. The node restarts with the same disk at the end of the fault.
  kill,   ///< The process is killed and later restarts. Unsynced writes survive in the page cache.
  /// Graceful shutdown. At the end of the fault, the node is killed if necessary and restarts.
  stop,
  /// The node shuts down gracefully, and restarts at the end of the fault with the program from
  /// node::set_next_program(), if any.
  upgrade,
  replace,  ///< Power loss. The node restarts with an empty disk.
  /// At the end of the fault, the node loses power and restarts from a file-level backup that was
  /// taken at the start of the fault.
  restore_backup,
  /// At the end of the fault, the node restarts from a disk image that was taken at the start of
  /// the fault. Unlike with `restore_backup`, file metadata does not reveal the restore.
  disk_rollback,
  clone,  ///< `nodes[1]` loses power and restarts with copies of the files of `nodes[0]`.
  pause,  ///< The process is suspended, as by SIGSTOP.
  /// The node's event loop is blocked, but the node still sends busy heartbeats, which tell peers
  /// that the process is alive.
  stall,
  /// One running actor of the application ends at once, as after an exception. The simulator picks
  /// at random among those that match `nodes` and `actor`, either of which may be empty.
  crash_actor,
  // -- Network faults.
  partition,          ///< `nodes` are isolated from all other nodes, in both directions.
  partition_one_way,  ///< Frames from `nodes` to all other nodes are dropped.
  /// `nodes` form a ring in which each node reaches only nearby nodes, so each node sees a
  /// different majority.
  partition_ring,
  cut_clients,  ///< Client nodes are isolated from the nodes of the cluster.
  cut_one_way,  ///< Frames from `nodes[0]` to `nodes[1]` are dropped.
  clog,         ///< Frames from `nodes[0]` to `nodes[1]` are held until the fault ends.
  /// Each link is limited to `amount` bytes per second. Queued frames are sent when the fault ends.
  throttle,
  /// Frames larger than `amount` bytes are held until the fault ends. Smaller frames overtake the
  /// held frames.
  hold_large,
  loss,          ///< Each frame is dropped with probability `amount`.
  delay,         ///< Frames have a uniformly distributed delay of up to `amount` ms.
  delay_tail,    ///< Frames have an exponentially distributed delay with a median of `amount` ms.
  delay_spikes,  ///< One frame in fifty is delayed by `amount` ms.
  reorder,       ///< Each frame is exempt from FIFO order with probability `amount`.
  duplicate,     ///< Each frame is delivered twice with probability `amount`.
  corrupt,       ///< Each frame has bits flipped with probability `amount`.
  // -- Disk faults, applied to each of `nodes`.
  slow_disk,    ///< Disk work items take `amount` times as long.
  hang_disk,    ///< No disk work item completes.
  full_disk,    ///< The disk has only `amount` bytes of free space.
  fail_writes,  ///< Each write fails partway with probability `amount`.
  fail_syncs,   ///< Each sync fails with probability `amount`, and the unsynced writes may be lost.
  fail_reads,   ///< Each read fails with probability `amount`.
  flip_bits,    ///< Each read returns one flipped bit with probability `amount`.
  /// A random stored file of `nodes[0]` gets a flipped bit or a run of zeros, is cut short, or is
  /// deleted. At the end of the fault, the node is killed and restarts, and so reads its files.
  damage_file,
  // -- Clock faults, applied to each of `nodes`.
  /// The wall clock jumps by `amount` ms. The end of the fault does not undo the jump.
  clock_jump,
  clock_drift,  ///< The clock runs fast by `amount` parts per million.
  // -- Address faults.
  /// The node is killed and restarts at another address. Peers that dial the node cannot connect.
  change_address,
  /// A second cluster with the same name is configured with the address of `nodes[0]`.
  foreign_cluster,
  // -- Memory faults, applied to each of `nodes`.
  full_memory,  ///< The node reaches its memory limit once its records take `amount` bytes.
  // -- Slow nodes, applied to each of `nodes`.
  slow_links,     ///< Frames to and from the other members take `amount` ms longer.
  lossy_links,    ///< Frames to and from the other members are dropped with probability `amount`.
  slow_handlers,  ///< Each handler takes `amount` ms longer, until the process ends.
  // -- Changes of the set of nodes, which only a simulated_cluster plays.
  join,    ///< The new nodes `nodes` join the cluster.
  remove,  ///< The operator removes `nodes` from the cluster.
};
/// The number of enumerators of `fault_kind`.
constexpr std::size_t fault_kind_count = static_cast<std::size_t>(fault_kind::remove) + 1;

/// Returns true if `kind` adds nodes to a cluster or removes nodes from a cluster.
constexpr bool changes_nodes(fault_kind kind) {
  return kind == fault_kind::join || kind == fault_kind::remove;
}

/// The name, the valid parameters and the default weights of one fault kind.
struct fault_traits {
  fault_kind kind;
  std::string_view name;
  std::size_t nodes_min;
  std::size_t nodes_max;
  /// The lower end of the valid range of `fault::amount`, the strength of a fault. `amount_max` is
  /// below `amount_min` if this kind of fault takes no amount.
  double amount_min;
  double amount_max;
  /// The relative frequency of this kind of fault in randomly generated fault plans of the mildest
  /// intensity, `calm`.
  std::uint32_t calm_weight;
  /// The relative frequency of this kind of fault in randomly generated fault plans of intensity
  /// `rough` or `brutal`.
  std::uint32_t weight;

  bool takes_amount() const { return amount_min <= amount_max; }
};

/// Returns the name, valid parameters and weights of every fault kind, in the order of the
/// `fault_kind` enumeration.
std::span<const fault_traits> all_fault_kinds();
const fault_traits& traits_of(fault_kind kind);
/// Returns the traits of the fault kind that fault plan files call `name`, or null if no fault kind
/// has that name.
const fault_traits* find_fault_kind(std::string_view name);
std::string to_string(fault_kind kind);

}  // namespace understudy
