#include "actors/application/entity/crash_reporter.hpp"

#include "runtime/entity/entity_host.hpp"
#include "runtime/ports/whole_file.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>

#include "messages/entity.capnp.h"

namespace understudy::entities {

namespace {

using namespace std::chrono_literals;

class crash_reporter final : public node_actor {
 public:
  using node_actor::node_actor;
  const char* name() const override { return "crash reporter"; }

  caf::behavior make_behavior() override {
    register_as(crash_reporter_key());
    if (!ledger().crashes_of(node().id).empty()) {
      send_report();
      report_parked_tasks();
    }
    return serve(dispatch_table{{on<message::CrashReport>(
                                     [this](auto report, const understudy::sender& from) {
                                       on_report(report, from.node);
                                     }),
                                 on<message::ResumeTasks>(
                                     [this](auto, const understudy::sender&) { resume_tasks(); })}},
                 {[this](const resume_parked_tasks&) {
                   for (const auto& each : node().nodes())
                     (void)send_frame<message::ResumeTasks>({each.id, key()}, {}, [](auto) {});
                 }});
  }

 private:
  crash_ledger& ledger() const { return node().entity_host->crashes(); }

  /// Continues after the list has become empty, because a peer may hold an earlier list.
  void send_report() {
    const auto crashes = ledger().crashes_of(node().id);
    for (const auto& each : node().nodes())
      if (each.id != node().id)
        (void)send_frame<message::CrashReport>({each.id, key()}, {}, [&](auto report) {
          report.setWork(kj::arrayPtr(crashes.data(), crashes.size()));
        });
    after(now() - started_at_ < 3s ? 2ms : 500ms, [this] { send_report(); });
  }

  void on_report(message::CrashReport::Reader report, node_id from) {
    if (!node().has_node(from) || report.getWork().size() > crash_ledger::crashes_per_node_max)
      return;
    std::vector<work_id> crashes;
    for (const auto work : report.getWork()) crashes.push_back(work);
    if (crashes == ledger().crashes_of(from)) return;
    ledger().set_crashes(from, std::move(crashes));
    report_parked_tasks();
  }

  void resume_tasks() {
    std::vector<work_id> resumed;
    for (const auto& each : node().entity_host->tasks()) resumed.push_back(each.work);
    const auto before = ledger().crashes_of(node().id);
    ledger().forget(resumed);
    report_parked_tasks();
    const auto remaining = ledger().crashes_of(node().id);
    if (remaining == before) return;
    run_job(
        lane::bulk,
        [storage = node().ports.disk, content = crash_ledger::encode(remaining)] {
          return replace_file(*storage, crash_ledger::file_name, content);
        },
        [this](const status& written) {
          if (!written)
            node().ports.log->write(severity::error, "crash_file_not_written",
                                    {{"reason", written.error().text}});
        });
  }

  void report_parked_tasks() {
    auto parked = node().entity_host->parked_tasks();
    for (const auto& each : parked)
      if (std::ranges::count(parked_, each) == 0)
        node().ports.log->write(severity::event,
                                each +
                                    " is parked, because it crashed a node twice; fix the task, "
                                    "then run `dead-letters resume`");
    for (const auto& each : parked_)
      if (std::ranges::count(parked, each) == 0)
        node().ports.log->write(severity::event, each + " runs again");
    parked_ = std::move(parked);
    parked_gauge_.set(static_cast<double>(parked_.size()));
  }

  time_point started_at_ = now();
  std::vector<std::string> parked_;
  metrics::gauge parked_gauge_ = node().metrics->make_gauge(
      "understudy_parked_tasks",
      "Periodic tasks that no longer run because they crashed a node twice");
};

}  // namespace

actor_key crash_reporter_key() {
  return actor_key_of("crash reporter");
}

caf::actor spawn_crash_reporter(caf::actor_system& system, const node_ptr& node) {
  return system.spawn<crash_reporter>(node);
}

}  // namespace understudy::entities
