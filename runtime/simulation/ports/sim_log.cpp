#include "runtime/simulation/ports/sim_log.hpp"

#include "runtime/simulation/incarnation.hpp"
#include "runtime/simulation/world.hpp"

#include <utility>

namespace understudy::sim {

namespace {

class log_port final : public log_sink {
 public:
  explicit log_port(std::shared_ptr<incarnation> process) : incarnation_(std::move(process)) {}

  void write(severity level, std::string_view message,
             std::initializer_list<log_field> fields) override {
    if (!incarnation_->alive) return;
    auto& world = *incarnation_->sim;
    if (level == severity::debug && !world.options().debug_logs) return;
    std::string text{message};
    for (const auto& field : fields) {
      text += ' ';
      text += field.name;
      text += '=';
      text += field.value;
    }
    // Fail the run, because the supervisor would otherwise restart the actor and hide the bug.
    if (message == "actor_failed" && text.find(": ensure(") != std::string::npos)
      world.report_violation(incarnation_->name + ": " + text);
    world.log(*incarnation_, level, std::move(text));
  }

 private:
  std::shared_ptr<incarnation> incarnation_;
};

}  // namespace

std::shared_ptr<log_sink> make_log_port(std::shared_ptr<incarnation> process) {
  return std::make_shared<log_port>(std::move(process));
}

}  // namespace understudy::sim
