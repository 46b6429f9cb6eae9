// The path of one frame, whose functions are at the end of the file:
//
// 1. send() decides whether the frame is rejected, dropped, reordered or duplicated.
// 2. travel_time() computes its arrival: the wait for bandwidth, plus the delay on the wire, but no
//    earlier than FIFO order allows.
// 3. schedule_delivery() decides whether the frame is damaged, and queues an event.
// 4. on_arrival() checks the link and the receiver again, and delivers the frame.
//
// Each random choice comes from the stream of the frame's own link, so traffic on one link never
// changes the draws of another.
#include "runtime/simulation/machine/sim_network.hpp"

#include "messages/wire.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/simulation/incarnation.hpp"
#include "runtime/simulation/machine/link_queues.hpp"
#include "runtime/simulation/world.hpp"

#include <fmt/ranges.h>

#include <algorithm>
#include <bit>

namespace understudy::sim {

namespace {

/// send() returns errc::overloaded if a link would have more bytes in flight.
constexpr std::uint64_t inflight_bytes_max = 64u << 20;
/// Real links split larger frames into fragments.
constexpr std::size_t small_bytes_max = 64u << 10;
/// The share of the frames that the fault `delay_spikes` delays.
constexpr double delay_spike_probability = 0.02;

bool contains(const sim_network::node_names& group, const std::string& name) {
  return std::find(group.begin(), group.end(), name) != group.end();
}

/// Flips up to eight random bits, and at least one bit. No bit is flipped twice, because a second
/// flip would undo the first flip.
void flip_random_bits(std::span<std::byte> bytes, random_stream& random) {
  std::vector<std::uint64_t> flipped;
  for (auto flips = random.between(1, 8); flips > 0; --flips) {
    const auto bit = random.between(0, bytes.size() * 8 - 1);
    if (std::find(flipped.begin(), flipped.end(), bit) != flipped.end()) continue;
    flipped.push_back(bit);
    bytes[bit / 8] ^= std::byte{1} << (bit % 8);
  }
}

}  // namespace

struct sim_network::link {
  explicit link(random_stream stream) : random(stream) {}

  random_stream random;
  link_rules rules;
  link_stats stats;
  link_queues queues;
  duration cut_until{0};      ///< The end of a temporary cut. `rules.cut` is the permanent one.
  duration clogged_until{0};  ///< No frame that is sent now arrives before this time.
  std::uint64_t inflight_bytes = 0;
};

link_stats& link_stats::operator+=(const link_stats& other) {
  sent += other.sent;
  delivered += other.delivered;
  lost += other.lost;
  cut += other.cut;
  duplicated += other.duplicated;
  corrupted += other.corrupted;
  corruption_detected += other.corruption_detected;
  receiver_down += other.receiver_down;
  no_receiver += other.no_receiver;
  rejected += other.rejected;
  return *this;
}

sim_network::sim_network(world& sim) : world_(sim) {}
sim_network::~sim_network() = default;

void sim_network::grow(std::size_t nodes) {
  // The links form a matrix, so a further node changes the index of the existing ones.
  std::vector<std::unique_ptr<link>> new_links(nodes * nodes);
  for (std::size_t from = 0; from < nodes; ++from) {
    for (std::size_t to = 0; to < nodes; ++to) {
      auto& slot = new_links[from * nodes + to];
      if (from < node_count_ && to < node_count_) {
        slot = std::move(links_[from * node_count_ + to]);
        continue;
      }
      // Derive the stream from the node names, so that adding a node does not change the random
      // numbers of existing links.
      slot = std::make_unique<link>(world_.seeds().stream("link/" + world_.nodes()[from]->name() +
                                                          "/" + world_.nodes()[to]->name()));
      slot->rules = defaults_;
    }
  }
  links_ = std::move(new_links);
  node_count_ = nodes;
}

sim_network::link& sim_network::link_at(std::size_t from, std::size_t to) const {
  return *links_[from * node_count_ + to];
}

sim_network::link& sim_network::link_at(std::string_view from, std::string_view to) const {
  return link_at(world_.find(from).index(), world_.find(to).index());
}

// -- link rules and statistics

template <class F>
void sim_network::for_each_rule(F f) {
  f(defaults_);
  for (auto& each : links_) f(each->rules);
}

void sim_network::set_loss(double probability) {
  for_each_rule([&](link_rules& rules) { rules.loss = probability; });
}

void sim_network::set_delay(duration min, duration max) {
  for_each_rule([&](link_rules& rules) {
    rules.delay_min = min;
    rules.delay_max = std::max(min, max);
  });
}

void sim_network::set_duplication(double probability) {
  for_each_rule([&](link_rules& rules) { rules.duplicate = probability; });
}

void sim_network::set_reordering(double probability) {
  for_each_rule([&](link_rules& rules) { rules.reorder = probability; });
}

void sim_network::set_corruption(double probability) {
  for_each_rule([&](link_rules& rules) { rules.corrupt = probability; });
}

link_rules& sim_network::rules_for(std::string_view from, std::string_view to) {
  return link_at(from, to).rules;
}

const link_stats& sim_network::stats(std::string_view from, std::string_view to) const {
  return link_at(from, to).stats;
}

link_stats sim_network::stats() const {
  link_stats sum;
  for (const auto& each : links_) sum += each->stats;
  return sum;
}

// -- partitions

template <class F>
void sim_network::for_each_crossing_link(const node_names& group, F f) {
  // find() fails the run if a node name is unknown.
  for (const auto& name : group) (void)world_.find(name);
  for (std::size_t from = 0; from < node_count_; ++from)
    for (std::size_t to = 0; to < node_count_; ++to)
      if (contains(group, world_.nodes()[from]->name()) !=
          contains(group, world_.nodes()[to]->name()))
        f(link_at(from, to));
}

void sim_network::split(const node_names& side_a, const node_names& side_b) {
  for (const auto& x : side_a) {
    for (const auto& y : side_b) {
      link_at(x, y).rules.cut = true;
      link_at(y, x).rules.cut = true;
    }
  }
  world_.log_event(fmt::format("split {} | {}", fmt::join(side_a, ","), fmt::join(side_b, ",")));
}

void sim_network::isolate(const node_names& group) {
  for_each_crossing_link(group, [](link& l) { l.rules.cut = true; });
  world_.log_event(fmt::format("isolate {}", fmt::join(group, ",")));
}

void sim_network::isolate_for(const node_names& group, duration length) {
  const auto until = world_.now() + length;
  for_each_crossing_link(group, [&](link& l) { l.cut_until = std::max(l.cut_until, until); });
}

void sim_network::cut(std::string_view from, std::string_view to) {
  link_at(from, to).rules.cut = true;
  world_.log_event("cut " + std::string{from} + " -> " + std::string{to});
}

void sim_network::cut_for(std::string_view from, std::string_view to, duration length) {
  auto& l = link_at(from, to);
  l.cut_until = std::max(l.cut_until, world_.now() + length);
}

void sim_network::heal_link(std::string_view from, std::string_view to) {
  auto& l = link_at(from, to);
  l.rules.cut = false;
  l.cut_until = duration{0};
  world_.log_event("heal " + std::string{from} + " -> " + std::string{to});
}

void sim_network::clog(std::string_view from, std::string_view to, duration length) {
  auto& l = link_at(from, to);
  l.clogged_until = std::max(l.clogged_until, world_.now() + length);
}

void sim_network::heal() {
  for_each_rule([](link_rules& rules) {
    rules.cut = false;
    rules.extra_delay = {};
    rules.loss = 0;
    rules.duplicate = 0;
    rules.reorder = 0;
    rules.corrupt = 0;
  });
  // Frames that are already held by a clog keep their scheduled arrival times. New frames may
  // overtake the held frames.
  for (auto& each : links_) {
    each->cut_until = duration{0};
    each->clogged_until = duration{0};
    each->queues = {};
  }
  bursts_ = {};
  world_.log_event("heal the network");
}

void sim_network::start_burst(fault_kind kind, double amount, duration length) {
  bursts_[static_cast<std::size_t>(kind)] = {amount, world_.now() + length};
}

double sim_network::burst_amount(fault_kind kind) const {
  const auto& burst = bursts_[static_cast<std::size_t>(kind)];
  return burst.until > world_.now() ? burst.amount : 0;
}

// Returns the larger of a link's own `amount` and that of the active burst of `kind`.
double sim_network::with_burst(fault_kind kind, double amount) const {
  return std::max(amount, burst_amount(kind));
}

bool sim_network::is_cut(std::size_t from, std::size_t to) const {
  return is_cut(link_at(from, to));
}

bool sim_network::is_cut(const link& l) const {
  return l.rules.cut || l.cut_until > world_.now();
}

// -- frame delivery

errc sim_network::send(std::size_t from, node_id to, const frame& f) {
  auto* receiver = world_.foreign().resolve_receiver(*world_.nodes()[from], to);
  if (receiver == nullptr) return errc::unreachable;
  auto& l = link_at(from, receiver->index());
  ++l.stats.sent;

  // The sender learns of a receiver that is down, and of a link that is full.
  if (!receiver->running()) {
    ++l.stats.rejected;
    return errc::unreachable;
  }
  if (l.inflight_bytes + f.size() > inflight_bytes_max) {
    ++l.stats.rejected;
    return errc::overloaded;
  }

  // A cut link and random loss drop the frame without the sender's knowledge.
  if (is_cut(l)) {
    ++l.stats.cut;
    notify_observer(from, receiver->index(), f, {}, frame_event::outcome::cut);
    return errc::none;
  }
  if (l.random.bernoulli(with_burst(fault_kind::loss, l.rules.loss))) {
    ++l.stats.lost;
    notify_observer(from, receiver->index(), f, {}, frame_event::outcome::lost);
    return errc::none;
  }

  // Deliver the frame, and sometimes a second copy, which is exempt from FIFO order.
  const auto in_order = !l.random.bernoulli(with_burst(fault_kind::reorder, l.rules.reorder));
  schedule_delivery(l, from, receiver->index(), f, in_order);
  if (l.random.bernoulli(with_burst(fault_kind::duplicate, l.rules.duplicate))) {
    ++l.stats.duplicated;
    schedule_delivery(l, from, receiver->index(), f, /*in_order=*/false);
  }
  return errc::none;
}

void sim_network::schedule_delivery(link& l, std::size_t from, std::size_t to, const frame& f,
                                    bool in_order) {
  const auto latency = travel_time(l, f, in_order);
  const auto damaged = l.random.bernoulli(with_burst(fault_kind::corrupt, l.rules.corrupt));
  l.inflight_bytes += f.size();
  notify_observer(from, to, f, latency,
                  damaged ? frame_event::outcome::damaged : frame_event::outcome::delivered);
  world_.schedule_frame(static_cast<std::uint32_t>(from), static_cast<std::uint32_t>(to), latency,
                        f, damaged);
}

void sim_network::notify_observer(std::size_t from, std::size_t to, const frame& f,
                                  duration latency, frame_event::outcome result) const {
  if (!observer_) return;
  observer_(
      {from, to, f.type(), f.size(), world_.now(), world_.now() + latency, result, f.head().to});
}

// Returns the time until `bytes` have left the sender, and occupies `queue` for that time.
duration sim_network::queueing_delay(const link& l, frame_queue& queue, std::size_t bytes) const {
  const auto now = world_.now();
  // A frame waits for the earlier frames of its queue, and for all earlier small frames.
  const auto departure_at_rate = [&](double rate) {
    const auto seconds = static_cast<double>(bytes) / rate;
    return std::max({now, l.queues.small_queue().busy_until, queue.busy_until}) +
           duration{static_cast<std::int64_t>(seconds * 1e9)};
  };

  // The link's own bandwidth always applies. A throttle holds a frame at most until it ends.
  auto departure = now;
  if (l.rules.bytes_per_second > 0)
    departure = departure_at_rate(static_cast<double>(l.rules.bytes_per_second));
  if (const auto rate = burst_amount(fault_kind::throttle); rate > 0) {
    const auto burst_end = bursts_[static_cast<std::size_t>(fault_kind::throttle)].until;
    departure = std::max(departure, std::min(departure_at_rate(rate), burst_end));
  }
  if (departure > now) queue.busy_until = departure;
  return departure - now;
}

// Draws the time that a frame spends on the wire, including all injected delays.
duration sim_network::propagation_delay(link& l) const {
  const auto from_ms = [](double ms) { return duration{static_cast<std::int64_t>(ms * 1e6)}; };
  const auto max = std::max(l.rules.delay_max, from_ms(burst_amount(fault_kind::delay)));
  auto delay = l.random.between(l.rules.delay_min, max) + l.rules.extra_delay;
  if (const auto median = from_ms(burst_amount(fault_kind::delay_tail)); median > duration{0}) {
    // Approximate an exponential distribution with a geometric number of medians plus a uniform
    // remainder. A logarithm could round differently on different machines and break determinism.
    const auto halvings = std::countl_zero(l.random.next() | 1);
    delay += median * halvings + l.random.between(duration{0}, median);
  }
  if (const auto spike = from_ms(burst_amount(fault_kind::delay_spikes)); spike > duration{0})
    if (l.random.bernoulli(delay_spike_probability)) delay += spike;
  return delay;
}

// Returns the time from now until `f` arrives.
duration sim_network::travel_time(link& l, const frame& f, bool in_order) {
  const auto now = world_.now();

  // Choose the queue. The fault `hold_large` changes the size from which a frame counts as large.
  const auto hold_threshold = burst_amount(fault_kind::hold_large);
  auto& queue = l.queues.queue_for(
      f, hold_threshold > 0 ? static_cast<std::size_t>(hold_threshold) : small_bytes_max, now);
  const auto departure = now + queueing_delay(l, queue, f.size());
  // A reordered frame takes up to four times the usual delay, so that later frames can overtake the
  // frame.
  const auto factor = in_order ? 1 : static_cast<int>(l.random.between(1, 4));
  const auto delay = propagation_delay(l) * factor;
  auto arrival = std::max(departure + delay, l.clogged_until);

  // A large frame waits for the end of `hold_large`, and never overtakes a small frame.
  if (l.queues.is_large(queue)) {
    const auto& hold = bursts_[static_cast<std::size_t>(fault_kind::hold_large)];
    arrival = std::max({arrival, hold.until, l.queues.small_queue().last_arrival});
  }

  // Keep FIFO order: the frame arrives no earlier than the previous one of its queue.
  if (in_order) {
    arrival = std::max(arrival, queue.last_arrival);
    queue.last_arrival = arrival;
  }
  l.queues.record_sent(queue, f, arrival);
  return arrival - now;
}

void sim_network::on_arrival(std::size_t from, std::size_t to, frame f, bool damaged) {
  auto& l = link_at(from, to);
  auto& receiver = *world_.nodes()[to];
  l.inflight_bytes -= f.size();

  // The receiver or the link may have failed while the frame was in flight.
  if (!receiver.running()) {
    ++l.stats.receiver_down;
  } else if (is_cut(l)) {
    ++l.stats.cut;
  } else if (damaged) {
    deliver_damaged(l, receiver, f);
  } else {
    deliver_frame(l, receiver, std::move(f));
  }
}

// Accounts for a frame that ends with a process. If `is_unsent`, that process was its sender, which
// has died before the frame left. Otherwise it was its receiver, which had not read the frame.
void sim_network::on_dropped(std::size_t from, std::size_t to, const frame& f, bool is_unsent) {
  auto& l = link_at(from, to);
  l.inflight_bytes -= f.size();
  if (is_unsent) {
    ++l.stats.lost;
    l.queues = {};  // The frame must not delay those of the sender's next process.
  } else {
    ++l.stats.receiver_down;
  }
}

void sim_network::deliver_damaged(link& l, node& receiver, const frame& f) {
  // Serialize the frame as a real link would, and damage the bytes.
  std::vector<char> stream;
  append_frame(stream, f);
  const auto bytes = std::as_writable_bytes(std::span{stream});
  flip_random_bits(bytes, l.random);
  ++l.stats.corrupted;

  // The real decoder must reject them.
  wire_reader reader;
  auto arrived = false;
  auto on_frame = [&](const frame&) { arrived = true; };
  (void)reader.consume(bytes, on_frame, [](frame_error) {});
  if (arrived) world_.fail("a damaged frame passed the checksum of " + receiver.name());
  ++l.stats.corruption_detected;
  report_dropped(*receiver.context(), f, "corrupted");
}

void sim_network::deliver_frame(link& l, node& receiver, frame f) {
  ++l.stats.delivered;
  const auto deliver = [&] {
    const auto& process = *receiver.current_incarnation();
    if (const auto to = process.context->registry->receiver(f.head().to)) {
      post(to, std::move(f));
    } else {
      ++l.stats.no_receiver;
      report_dropped(*process.context, f, "no_receiver");
    }
  };
  // std::cref avoids a heap allocation in std::function for each frame.
  receiver.run_iteration(std::cref(deliver));
}

}  // namespace understudy::sim
