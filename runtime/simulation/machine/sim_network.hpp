#pragma once
/// The simulated network, with one directed link and one random stream per ordered pair of nodes.
///
/// Frames are passed by pointer without serialization. Only a corrupted frame is serialized,
/// damaged and fed to wire_reader, which tests that the checksum detects the damage.
///
/// Frames arrive in FIFO order, with two exceptions: injected reordering, and small frames that
/// overtake a large frame (runtime/live/net/links/frame_stager.hpp). A frame in flight is delivered
/// to the receiver's current process, even if the sender has crashed. A cut link silently drops
/// frames, including frames in flight. send() returns errc::unreachable if the receiver is down,
/// and errc::overloaded if more than 64 MiB would be in flight on the link.
///
/// The settings of a link, such as delay and loss, stay active until they are changed. heal()
/// resets the settings that inject faults. A burst is a temporary fault on all links that applies
/// in addition to these settings.

#include <understudy/error.hpp>

#include "messages/ids.hpp"
#include "runtime/simulation/faults/fault_kinds.hpp"
#include "runtime/simulation/random_stream.hpp"

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {
class frame;
}

namespace understudy::sim {

struct frame_queue;
class node;
class world;

/// The behavior of one directed link. The fields of type double are probabilities per frame.
struct link_rules {
  /// The minimum one-way delay of a frame.
  duration delay_min = std::chrono::microseconds{100};
  /// The maximum one-way delay of a frame.
  duration delay_max = std::chrono::microseconds{400};
  /// The probability that a frame is dropped.
  double loss = 0;
  /// The probability that a frame arrives twice.
  double duplicate = 0;
  /// The probability that a frame is exempt from FIFO order.
  double reorder = 0;
  /// The probability that a frame arrives damaged.
  double corrupt = 0;
  std::uint64_t bytes_per_second = 0;  ///< The bandwidth limit. 0 means unlimited.
  /// If true, the link drops all frames.
  bool cut = false;
  /// An injected delay in addition to the usual one. sim_network::heal() resets it.
  duration extra_delay{};
};

/// Frame counters for one directed link, or summed over all links.
struct link_stats {
  /// Frames that were sent.
  std::uint64_t sent = 0;
  /// Frames that reached the receiver.
  std::uint64_t delivered = 0;
  std::uint64_t lost = 0;  ///< Frames dropped by random loss.
  /// Frames dropped because the link was cut.
  std::uint64_t cut = 0;
  /// Frames of which a second copy was sent.
  std::uint64_t duplicated = 0;
  /// Frames that arrived damaged. The run fails unless the receiver detects each damaged frame.
  std::uint64_t corrupted = 0;
  /// Damaged frames that the checksum or the decoder rejected.
  std::uint64_t corruption_detected = 0;
  /// Frames that arrived while the receiving node was down.
  std::uint64_t receiver_down = 0;
  /// Frames whose destination actor was not registered on the receiving node.
  std::uint64_t no_receiver = 0;
  std::uint64_t rejected = 0;  ///< Frames for which send() returned overloaded or unreachable.

  /// Adds each counter of `other` to this object.
  link_stats& operator+=(const link_stats& other);
};

/// Describes a frame sent over the simulated network, and whether the frame will be delivered,
/// damaged or dropped. Passed to the callback of sim_network::set_observer().
/// @internal
struct frame_event {
  enum class outcome : std::uint8_t { delivered, damaged, lost, cut };
  std::size_t from, to;  ///< The indexes of the sender and the receiver in world::nodes().
  std::uint64_t type;
  std::size_t bytes;
  duration sent_at;
  duration arrives_at;  ///< The scheduled arrival time. Meaningless for dropped frames.
  outcome result;
  actor_key receiver;
};

/// The links between all simulated nodes, and the functions that inject network faults.
/// Probabilities apply per frame and range from 0 to 1. Lengths are virtual time.
class sim_network {
 public:
  /// A set of nodes, by name.
  using node_names = std::vector<std::string>;

  /// @internal
  explicit sim_network(world& sim);
  ~sim_network();

  // -- settings for all links, including the links of nodes that are added later
  /// Sets the probability that a frame is dropped.
  void set_loss(double probability);
  /// Sets the range of the one-way delay.
  void set_delay(duration min, duration max);
  /// Sets the probability that a frame arrives twice.
  void set_duplication(double probability);
  /// Sets the probability that a frame is exempt from FIFO order.
  void set_reordering(double probability);
  /// Sets the probability that a frame arrives damaged.
  void set_corruption(double probability);

  // -- access to one directed link
  /// Returns the modifiable rules of the link from `from` to `to`.
  link_rules& rules_for(std::string_view from, std::string_view to);
  /// Returns the counters of the link from `from` to `to`.
  const link_stats& stats(std::string_view from, std::string_view to) const;
  /// Returns the counters summed over all links.
  link_stats stats() const;

  /// Cuts all links between `side_a` and `side_b`, in both directions. Links within one side are
  /// unaffected.
  void split(const node_names& side_a, const node_names& side_b);
  /// Cuts all links between `group` and the other nodes, in both directions.
  void isolate(const node_names& group);
  /// Drops the frames from `from` to `to`. The opposite direction is unaffected.
  void cut(std::string_view from, std::string_view to);
  /// Ends a cut of the link from `from` to `to`.
  void heal_link(std::string_view from, std::string_view to);
  /// Holds the frames from `from` to `to` for `length`, and then delivers all held frames at once.
  void clog(std::string_view from, std::string_view to, duration length);
  /// Ends the injected network faults: cut links, clogged links (clog()) and temporary network-wide
  /// faults (start_burst()). Also disables loss, duplication, reordering and corruption. The
  /// configured delays and bandwidth limits stay in effect. Frames that clog() has already delayed
  /// keep their arrival times.
  void heal();

  // -- temporary faults, which apply in addition to the link rules and end after `length`
  /// Applies a fault to all links for `length`. `kind` is one of the kinds from `throttle` to
  /// `corrupt`, and determines the unit of `amount`.
  void start_burst(fault_kind kind, double amount, duration length);
  /// Drops the frames from `from` to `to` for `length`.
  void cut_for(std::string_view from, std::string_view to, duration length);
  /// Cuts all links between `group` and the other nodes for `length`, in both directions.
  void isolate_for(const node_names& group, duration length);

  /// Sets a callback for every frame that send() accepts. An empty function removes the callback.
  /// @internal
  void set_observer(std::function<void(const frame_event&)> f) { observer_ = std::move(f); }

  // -- used by the simulator's event loop (world) and by the network port
  /// @internal
  errc send(std::size_t from, node_id to, const frame& f);
  /// @internal
  void on_arrival(std::size_t from, std::size_t to, frame f, bool damaged);
  /// @internal
  void on_dropped(std::size_t from, std::size_t to, const frame& f, bool is_unsent);
  /// @internal
  void grow(std::size_t nodes);
  /// Returns true if the link from `from` to `to` is currently cut.
  /// @internal
  bool is_cut(std::size_t from, std::size_t to) const;

 private:
  struct link;
  struct burst_state {
    double amount = 0;
    duration until{0};
  };

  link& link_at(std::size_t from, std::size_t to) const;
  link& link_at(std::string_view from, std::string_view to) const;
  template <class F>
  void for_each_rule(F f);
  /// Calls `f` for each link between a node in `group` and a node outside `group`, in both
  /// directions.
  template <class F>
  void for_each_crossing_link(const node_names& group, F f);
  /// Returns the strength (`amount`) of the active burst of `kind`, or 0 if no such burst is
  /// active. A burst is a temporary fault on all links.
  double burst_amount(fault_kind kind) const;
  double with_burst(fault_kind kind, double amount) const;
  bool is_cut(const link& l) const;
  void schedule_delivery(link& l, std::size_t from, std::size_t to, const frame& f, bool in_order);
  void notify_observer(std::size_t from, std::size_t to, const frame& f, duration latency,
                       frame_event::outcome result) const;
  duration travel_time(link& l, const frame& f, bool in_order);
  duration queueing_delay(const link& l, frame_queue& queue, std::size_t bytes) const;
  duration propagation_delay(link& l) const;
  void deliver_damaged(link& l, node& receiver, const frame& f);
  void deliver_frame(link& l, node& receiver, frame f);

  world& world_;
  std::function<void(const frame_event&)> observer_;
  link_rules defaults_;
  std::array<burst_state, fault_kind_count> bursts_;
  std::size_t node_count_ = 0;
  std::vector<std::unique_ptr<link>> links_;  ///< Indexed by `from * node_count_ + to`.
};

}  // namespace understudy::sim
