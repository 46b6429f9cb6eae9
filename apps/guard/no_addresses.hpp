#pragma once
/// Implements the `vip_manager` interface for a node without virtual IPs and without an interface,
/// which only runs hooks. Needs no capabilities.

#include "runtime/caf/post.hpp"
#include "runtime/caf/task.hpp"
#include "runtime/ports/vip_manager.hpp"

#include <utility>

namespace guard {

class no_addresses final : public understudy::vip_manager {
 public:
  void watch(caf::actor, event_callback) override {}
  void acquire(understudy::time_point, caf::actor receiver, status_callback on_done) override {
    release(std::move(receiver), std::move(on_done));
  }
  void hold_until(understudy::time_point) override {}
  void release(caf::actor receiver, status_callback on_done) override {
    understudy::post(receiver, understudy::task{[on_done] { on_done(understudy::done{}); }});
  }
  void announce() override {}
  void probe(understudy::duration, caf::actor receiver, probe_callback on_done) override {
    understudy::post(receiver, understudy::task{[on_done] { on_done({}); }});
  }

  const std::vector<understudy::ip_prefix>& addresses() const override { return addresses_; }
  understudy::hardware_address mac_address() const override { return {}; }
  bool is_link_up() const override { return true; }

 private:
  std::vector<understudy::ip_prefix> addresses_;
};

}  // namespace guard
