#include "runtime/simulation/ports/sim_busy_heartbeat.hpp"

#include "runtime/simulation/incarnation.hpp"
#include "runtime/simulation/world.hpp"

#include <map>

namespace understudy::sim {

namespace {

class busy_heartbeat_port final : public understudy::busy_heartbeat {
 public:
  explicit busy_heartbeat_port(std::shared_ptr<incarnation> process)
      : incarnation_(std::move(process)) {}

  void set_incarnation(node_id node, std::uint64_t incarnation) override {
    known_incarnations_[node] = incarnation;
  }

  time_point last_busy_at(node_id id) const override {
    const auto known = known_incarnations_.find(id);
    if (!incarnation_->alive || known == known_incarnations_.end()) return {};
    auto& sim = *incarnation_->sim;
    const auto* other = sim.find(id);
    if (other == nullptr || !other->running() ||
        sim.network().is_cut(other->index(), incarnation_->node_index))
      return {};
    if (other->context()->incarnation != known->second) return {};
    const auto last_busy = other->last_busy_heartbeat();
    return last_busy ? incarnation_->clock->now() - (sim.now() - *last_busy) : time_point{};
  }

 private:
  std::shared_ptr<incarnation> incarnation_;
  std::map<node_id, std::uint64_t> known_incarnations_;
};

}  // namespace

std::shared_ptr<understudy::busy_heartbeat> make_busy_heartbeat_port(
    std::shared_ptr<incarnation> process) {
  return std::make_shared<busy_heartbeat_port>(std::move(process));
}

}  // namespace understudy::sim
