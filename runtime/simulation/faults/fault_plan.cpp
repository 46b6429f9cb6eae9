// Generates random plans. The intensity level selects a profile, which bounds the gaps between
// faults, their durations and their strengths. For each fault, draw_machine_faults() then draws the
// start, the duration, the kind, the target nodes and the strength, in this order. The order
// matters, because a recorded seed must keep giving the same plan.
#include "runtime/simulation/faults/fault_plan.hpp"

#include "runtime/simulation/random_stream.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <iterator>
#include <utility>

namespace understudy {

namespace {

using std::chrono::milliseconds;

constexpr double hour_ms = 3'600'000;

/// The parameters of one intensity level: the gaps between faults, the durations and the strengths.
struct intensity_profile {
  duration gap_min, gap_max;
  duration lasts_min, lasts_max;
  double probability_max;  ///< The maximum probability for faults such as loss and reordering.
  double delay_ms_max;
  /// In bytes per second. The generated rate is at most 20 times this value.
  double throttle_bytes_min;
  double slowdown_max;
  double jump_ms_max;
  double drift_ppm_max;
  /// The probability that a fault with target nodes targets the leader.
  double leader_probability;
  /// The probability that a fault that accepts any number of target nodes targets all nodes.
  double all_nodes_probability;
};

intensity_profile profile_of(intensity level) {
  using ms = milliseconds;
  switch (level) {
    case intensity::calm:
      return {.gap_min = ms{2000},
              .gap_max = ms{5000},
              .lasts_min = ms{100},
              .lasts_max = ms{800},
              .probability_max = 0.05,
              .delay_ms_max = 15,
              .throttle_bytes_min = 1e6,
              .slowdown_max = 5,
              .jump_ms_max = 100,
              .drift_ppm_max = 50,
              .leader_probability = 0,
              .all_nodes_probability = 0};
    case intensity::rough:
      return {.gap_min = ms{300},
              .gap_max = ms{1500},
              .lasts_min = ms{100},
              .lasts_max = ms{2000},
              .probability_max = 0.3,
              .delay_ms_max = 60,
              .throttle_bytes_min = 2e5,
              .slowdown_max = 50,
              .jump_ms_max = 4 * hour_ms,
              .drift_ppm_max = 500,
              .leader_probability = 0.2,
              .all_nodes_probability = 0.02};
    case intensity::brutal: break;
  }
  return {.gap_min = ms{30},
          .gap_max = ms{400},
          .lasts_min = ms{50},
          .lasts_max = ms{3000},
          .probability_max = 0.6,
          .delay_ms_max = 250,
          .throttle_bytes_min = 2e4,
          .slowdown_max = 500,
          .jump_ms_max = 30 * hour_ms,
          .drift_ppm_max = 50'000,
          .leader_probability = 0.4,
          .all_nodes_probability = 0.1};
}

/// Returns the profile of the generator's level, with the bounds that the generator overrides.
intensity_profile profile_of(const generator_options& generator) {
  auto profile = profile_of(generator.level);
  const auto apply_bounds = [](auto& low, auto& high, auto low_given, auto high_given,
                               duration minimum) {
    // If the user sets only one bound, that bound may lie beyond the other, default bound.
    high = std::max(high_given.value_or(std::max(high, low_given.value_or(high))), minimum);
    low = std::clamp(low_given.value_or(low), minimum, high);
  };
  // The gap must be positive, or the generator would produce infinitely many faults at one time.
  apply_bounds(profile.gap_min, profile.gap_max, generator.gap_min, generator.gap_max,
               milliseconds{1});
  apply_bounds(profile.lasts_min, profile.lasts_max, generator.lasts_min, generator.lasts_max,
               duration{0});
  return profile;
}

/// Returns the relative frequency of `kind`: the generator's own, or else that of its level.
std::uint64_t weight_of(const fault_traits& kind, const generator_options& generator) {
  if (auto given = generator.weights.find(kind.kind); given != generator.weights.end())
    return given->second;
  return generator.level == intensity::calm ? kind.calm_weight : kind.weight;
}

/// Draws fault kinds at random, according to the weights of a generator.
class kind_sampler {
 public:
  explicit kind_sampler(const generator_options& generator) {
    // `crash_actor` gets no share here, because draw_actor_crashes() draws it separately.
    for (const auto& each : all_fault_kinds()) {
      if (each.kind != fault_kind::crash_actor) total_weight_ += weight_of(each, generator);
      cumulative_weights_.push_back(total_weight_);
    }
  }
  std::uint64_t total_weight() const { return total_weight_; }
  bool empty() const { return total_weight_ == 0; }
  fault_kind sample(sim::random_stream& random) const {
    const auto drawn = random.between(0, total_weight_ - 1);
    const auto it = std::upper_bound(cumulative_weights_.begin(), cumulative_weights_.end(), drawn);
    return static_cast<fault_kind>(it - cumulative_weights_.begin());
  }

 private:
  std::uint64_t total_weight_ = 0;
  std::vector<std::uint64_t> cumulative_weights_;
};

/// Returns up to `count` distinct random nodes, in random order.
std::vector<std::string> sample_nodes(sim::random_stream& random, std::vector<std::string> nodes,
                                      std::size_t count) {
  count = std::min(count, nodes.size());
  // The first `count` steps of a Fisher-Yates shuffle.
  for (std::size_t i = 0; i < count; ++i)
    std::swap(nodes[i], nodes[random.between(i, nodes.size() - 1)]);
  nodes.resize(count);
  return nodes;
}

/// Draws the strength of a fault of `kind`, or returns 0 if that kind takes no amount.
double random_amount(sim::random_stream& random, fault_kind kind,
                     const intensity_profile& profile) {
  // Both numbers are drawn for every kind. Changing that would change the plan of every seed.
  const auto fraction = static_cast<double>(random.between(1, 1000)) / 1000;
  const auto sign = random.bernoulli(0.5) ? 1.0 : -1.0;
  switch (kind) {
    case fault_kind::loss:
    case fault_kind::lossy_links:
    case fault_kind::reorder:
    case fault_kind::duplicate:
    case fault_kind::corrupt:
    case fault_kind::fail_writes:
    case fault_kind::fail_syncs:
    case fault_kind::fail_reads:
    case fault_kind::flip_bits: return fraction * profile.probability_max;
    case fault_kind::delay: return fraction * profile.delay_ms_max;
    case fault_kind::slow_links:
    case fault_kind::slow_handlers:
    case fault_kind::delay_tail: return fraction * profile.delay_ms_max / 5;
    case fault_kind::delay_spikes: return fraction * profile.delay_ms_max * 4;
    case fault_kind::throttle: return profile.throttle_bytes_min * (1 + std::floor(fraction * 19));
    // This threshold holds back about half of the frames of a group with small records.
    case fault_kind::hold_large: return 200 + std::floor(fraction * 200);
    case fault_kind::full_disk: return std::floor(fraction * 1e6);
    case fault_kind::full_memory: return std::floor(fraction * 1e4);
    case fault_kind::slow_disk: return 1 + fraction * profile.slowdown_max;
    case fault_kind::clock_jump: return sign * fraction * profile.jump_ms_max;
    case fault_kind::clock_drift: return sign * fraction * profile.drift_ppm_max;
    default: return 0;
  }
}

/// Draws the nodes that a fault of `kind` hits.
std::vector<std::string> choose_targets(sim::random_stream& random, fault_kind kind,
                                        const std::vector<std::string>& nodes, intensity level,
                                        const intensity_profile& profile) {
  const auto& traits = traits_of(kind);
  if (traits.nodes_max == 0) return {};
  if (kind == fault_kind::partition_ring) return sample_nodes(random, nodes, nodes.size());

  // Sometimes hit all nodes at once. A partition needs a node on its other side.
  const auto is_partition = kind == fault_kind::partition || kind == fault_kind::partition_one_way;
  const bool may_hit_all = traits.nodes_max > nodes.size() && !is_partition;
  if (may_hit_all && random.bernoulli(profile.all_nodes_probability))
    return sample_nodes(random, nodes, nodes.size());

  // Otherwise hit as few nodes as the kind needs. Only a partition varies in size.
  const bool has_random_size = is_partition && level != intensity::calm && nodes.size() > 2;
  const auto count = has_random_size ? random.between(1, nodes.size() - 1) : traits.nodes_min;
  auto targets = sample_nodes(random, nodes, count);

  // Aim at the leader more often than chance alone would.
  if (!targets.empty() && random.bernoulli(profile.leader_probability))
    targets[random.between(0, targets.size() - 1)] = current_leader;
  return targets;
}

/// Returns the faults of all kinds other than `crash_actor`, in the order of their start.
std::vector<fault> draw_machine_faults(std::uint64_t seed, const std::vector<std::string>& nodes,
                                       const generator_options& generator) {
  std::vector<fault> faults;
  const kind_sampler kinds{generator};
  if (kinds.empty()) return faults;
  const auto profile = profile_of(generator);
  sim::random_stream random{seed};
  duration start{0};
  for (;;) {
    start += random.between(profile.gap_min, profile.gap_max);
    if (start >= generator.length) return faults;

    // Draw the fault. It is dropped if the cluster has too few nodes for its kind.
    const auto lasts = random.between(profile.lasts_min, profile.lasts_max);
    const auto kind = kinds.sample(random);
    fault f{.at = start, .lasts = lasts, .kind = kind, .nodes = {}};
    f.nodes = choose_targets(random, f.kind, nodes, generator.level, profile);
    f.amount = random_amount(random, f.kind, profile);
    if (f.nodes.size() >= traits_of(f.kind).nodes_min) faults.push_back(std::move(f));
  }
}

/// Returns the crashes of actors, in the order of their start. Such a crash has no effect on a
/// program without plain actors. If it took the place of another fault, that program would be
/// tested less. The crashes therefore come on top of the other faults, from a random stream of
/// their own.
std::vector<fault> draw_actor_crashes(std::uint64_t seed, const generator_options& generator) {
  std::vector<fault> faults;
  const auto weight = weight_of(traits_of(fault_kind::crash_actor), generator);
  if (weight == 0) return faults;
  const auto total_weight = weight + kind_sampler{generator}.total_weight();
  const auto profile = profile_of(generator);
  auto random = sim::seed_tree{seed}.stream("actor crashes");
  duration start{0};
  for (;;) {
    start += random.between(profile.gap_min, profile.gap_max);
    if (start >= generator.length) return faults;

    // At each time at which a fault could start, crash an actor by its share of all weights.
    if (random.between(1, total_weight) <= weight)
      faults.push_back({.at = start, .lasts = {}, .kind = fault_kind::crash_actor, .nodes = {}});
  }
}

}  // namespace

std::string to_string(intensity level) {
  switch (level) {
    case intensity::calm: return "calm";
    case intensity::rough: return "rough";
    case intensity::brutal: return "brutal";
  }
  return "unknown";
}

std::string to_string(const fault& f) {
  using seconds = std::chrono::duration<double>;
  auto text = fmt::format("at {:.3f} s for {:.3f} s: {}", seconds{f.at}.count(),
                          seconds{f.lasts}.count(), to_string(f.kind));
  if (!f.actor.empty()) text += " " + f.actor + (f.nodes.empty() ? "" : " on");
  for (const auto& name : f.nodes) text += " " + name;
  return f.amount == 0 ? text : fmt::format("{} ({:.3f})", text, f.amount);
}

std::string to_string(const fault_plan& plan) {
  std::string result;
  for (const auto& f : plan.faults) result += to_string(f) + "\n";
  return result;
}

fault_plan make_fault_plan(std::uint64_t seed, const std::vector<std::string>& nodes,
                           const generator_options& generator) {
  fault_plan plan{.faults = {}, .length = generator.length};
  if (nodes.empty()) return plan;
  std::ranges::merge(draw_machine_faults(seed, nodes, generator),
                     draw_actor_crashes(seed, generator), std::back_inserter(plan.faults), {},
                     &fault::at, &fault::at);
  return plan;
}

fault_plan make_fault_plan(std::uint64_t seed, const std::vector<std::string>& nodes,
                           intensity level, duration length) {
  return make_fault_plan(seed, nodes, {.level = level, .length = length});
}

fault_plan expand_plan(fault_plan plan, std::uint64_t seed, const std::vector<std::string>& nodes) {
  if (!plan.generate) return plan;
  const auto generated = make_fault_plan(seed, nodes, *plan.generate);
  plan.faults.insert(plan.faults.end(), generated.faults.begin(), generated.faults.end());
  plan.length = std::max(plan.length, generated.length);
  plan.generate.reset();
  return plan;
}

}  // namespace understudy
