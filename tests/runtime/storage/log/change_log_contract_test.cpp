// Runs the change log contract tests for the segmented log, on the simulated disk and on real
// files.
#include "runtime/live/posix/live_disk.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "tests/runtime/storage/log/change_log_contract.hpp"

#include <filesystem>
#include <unistd.h>

namespace understudy::test {
namespace {

class simulated_log_backend final : public log_backend {
 public:
  result<std::unique_ptr<change_log>> open(std::shared_ptr<executor> items,
                                           std::shared_ptr<clock> time,
                                           log_options options) override {
    return open_segmented_log(disk_, std::move(items), std::move(time), "group/log", options);
  }
  void crash() override {
    access_->close();
    image_.lose_unsynced();
    access_ = std::make_shared<sim::disk_access>(image_);
    disk_ = sim::make_disk_port(access_);
  }

 private:
  sim::disk_image image_{sim::random_stream{1}};
  std::shared_ptr<sim::disk_access> access_ = std::make_shared<sim::disk_access>(image_);
  std::shared_ptr<disk> disk_ = sim::make_disk_port(access_);
};

/// Stores the log in real files. crash() simulates only a process crash, so unsynced writes
/// survive.
class live_log_backend final : public log_backend {
 public:
  live_log_backend() {
    auto path = std::filesystem::temp_directory_path() / "understudy-log-XXXXXX";
    directory_ = path.string();
    if (::mkdtemp(directory_.data()) == nullptr) throw std::runtime_error{"no temporary directory"};
    auto opened = live_disk::open_directory(directory_);
    if (!opened) throw std::runtime_error{opened.error().text};
    disk_ = std::move(*opened);
  }
  ~live_log_backend() override {
    disk_.reset();
    std::error_code ignored;
    std::filesystem::remove_all(directory_, ignored);
  }
  result<std::unique_ptr<change_log>> open(std::shared_ptr<executor> items,
                                           std::shared_ptr<clock> time,
                                           log_options options) override {
    return open_segmented_log(disk_, std::move(items), std::move(time), "group/log", options);
  }

 private:
  std::string directory_;
  std::shared_ptr<live_disk> disk_;
};

INSTANTIATE_TEST_SUITE_P(
    Segmented, ChangeLog,
    testing::Values(log_backend_factory{"OnASimulatedDisk",
                                        [] { return std::make_unique<simulated_log_backend>(); }},
                    log_backend_factory{"OnALiveDisk",
                                        [] { return std::make_unique<live_log_backend>(); }}),
    [](const auto& about) { return about.param.name; });

}  // namespace
}  // namespace understudy::test
