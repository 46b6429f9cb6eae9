#include "runtime/simulation/ports/sim_busy_heartbeat.hpp"

#include "runtime/simulation/incarnation.hpp"
#include "runtime/simulation/world.hpp"

#include <map>

namespace us::sim {

namespace {

class busy_heartbeat_port final : public us::busy_heartbeat {
 public:
  explicit busy_heartbeat_port(std::shared_ptr<incarnation> who) : who_(std::move(who)) {}

  void believe(node_id node, std::uint64_t incarnation) override { believed_[node] = incarnation; }

  time_point at_work(node_id id) const override {
    const auto believed = believed_.find(id);
    if (!who_->alive || believed == believed_.end()) return {};
    auto& where = *who_->where;
    const auto* other = where.find(id);
    if (other == nullptr || !other->running() || where.network().is_cut(other->index(), who_->node))
      return {};
    if (other->context()->incarnation != believed->second) return {};
    const auto worked = other->worked();
    return worked ? who_->clock->now() - (where.now() - *worked) : time_point{};
  }

 private:
  std::shared_ptr<incarnation> who_;
  std::map<node_id, std::uint64_t> believed_;
};

}  // namespace

std::shared_ptr<us::busy_heartbeat> make_busy_heartbeat_port(std::shared_ptr<incarnation> who) {
  return std::make_shared<busy_heartbeat_port>(std::move(who));
}

}  // namespace us::sim
