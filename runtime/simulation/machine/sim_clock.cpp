#include "runtime/simulation/machine/sim_clock.hpp"

#include <algorithm>

namespace understudy::sim {

namespace {

constexpr std::int64_t million = 1'000'000;

/// The slowest clock runs at a thousandth of the true rate, so that its timers still fire.
constexpr std::int64_t drift_ppm_min = -million + 1000;

}  // namespace

// Returns how far this clock has advanced since the virtual time `anchor_virtual_`.
duration clock_state::elapsed() const {
  auto real = (virtual_now_ - anchor_virtual_).count();
  if (drift_ppm_ == 0) return duration{real};
  // Split the multiplication, because hours in nanoseconds times the drift would overflow 64 bits.
  return duration{real + real / million * drift_ppm_ + real % million * drift_ppm_ / million};
}

time_point clock_state::now() const {
  return time_point{anchor_local_ + elapsed()};
}

time_point clock_state::take_reading() {
  const auto reading = now();
  anchor_local_ += step_per_reading_;
  return reading;
}

std::int64_t clock_state::wall_ms() const {
  return wall_start_ms + (anchor_wall_ + elapsed()).count() / million;
}

void clock_state::set_drift(std::int64_t ppm) {
  // Move the anchors to the present, so that the new rate applies only from now on.
  auto elapsed_time = elapsed();
  anchor_local_ += elapsed_time;
  anchor_wall_ += elapsed_time;
  anchor_virtual_ = virtual_now_;
  drift_ppm_ = std::clamp(ppm, drift_ppm_min, million);
}

void clock_state::jump(std::chrono::milliseconds offset) {
  anchor_wall_ += offset;
}

void clock_state::heal() {
  set_drift(0);
  anchor_wall_ = virtual_now_;
}

void clock_state::boot(duration uptime) {
  set_drift(drift_ppm_);  // Only moves the anchors to the present.
  anchor_local_ = uptime;
}

duration clock_state::virtual_delay(duration local) const {
  if (drift_ppm_ == 0) return local;

  // Compute `local * million / rate` in two parts, to avoid an overflow. Rounding up keeps a timer
  // from firing before its deadline.
  auto rate = million + drift_ppm_;
  auto count = local.count();
  return duration{count / rate * million + (count % rate * million + rate - 1) / rate};
}

}  // namespace understudy::sim
