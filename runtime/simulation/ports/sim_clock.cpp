#include "runtime/simulation/ports/sim_clock.hpp"

#include "runtime/simulation/incarnation.hpp"
#include "runtime/simulation/world.hpp"

#include <algorithm>

namespace understudy::sim {

namespace {

constexpr std::int64_t million = 1'000'000;
/// The wall clock time at the start of every run: 2024-01-01 00:00 UTC.
constexpr std::int64_t wall_start_ms = 1'704'067'200'000;

class clock_port final : public understudy::clock {
 public:
  explicit clock_port(std::shared_ptr<incarnation> process) : incarnation_(std::move(process)) {}

  time_point now() const override {
    return incarnation_->alive ? incarnation_->clock->now() : incarnation_->died_at;
  }
  std::int64_t wall_ms() const override {
    return incarnation_->alive ? incarnation_->clock->wall_ms() : wall_start_ms;
  }
  void after(duration delay, caf::actor receiver, task work) override {
    if (!incarnation_->alive) return;
    delay = std::max(delay, duration{0});
    incarnation_->sim->schedule_timer(*incarnation_, delay, std::move(receiver), std::move(work));
  }

 private:
  std::shared_ptr<incarnation> incarnation_;
};

}  // namespace

duration clock_state::elapsed() const {
  auto real = (virtual_now_ - anchor_virtual_).count();
  if (drift_ppm_ == 0) return duration{real};
  // Split the multiplication, because hours in nanoseconds times the drift would overflow 64 bits.
  return duration{real + real / million * drift_ppm_ + real % million * drift_ppm_ / million};
}

time_point clock_state::now() const {
  return time_point{anchor_local_ + elapsed()};
}

std::int64_t clock_state::wall_ms() const {
  return wall_start_ms + (anchor_wall_ + elapsed()).count() / million;
}

void clock_state::set_drift(std::int64_t ppm) {
  auto elapsed_time = elapsed();
  anchor_local_ += elapsed_time;
  anchor_wall_ += elapsed_time;
  anchor_virtual_ = virtual_now_;
  drift_ppm_ = std::clamp(ppm, -million + 1000, million);
}

void clock_state::jump(std::chrono::milliseconds offset) {
  anchor_wall_ += offset;
}

void clock_state::heal() {
  set_drift(0);
  anchor_wall_ = virtual_now_;
}

void clock_state::boot(duration uptime) {
  set_drift(drift_ppm_);
  anchor_local_ = uptime;
}

duration clock_state::virtual_delay(duration local) const {
  if (drift_ppm_ == 0) return local;
  auto rate = million + drift_ppm_;
  auto count = local.count();
  return duration{count / rate * million + (count % rate * million + rate - 1) / rate};
}

std::shared_ptr<understudy::clock> make_clock_port(std::shared_ptr<incarnation> process) {
  return std::make_shared<clock_port>(std::move(process));
}

}  // namespace understudy::sim
