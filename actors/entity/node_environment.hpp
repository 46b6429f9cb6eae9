#pragma once
/// The dispatch_environment of one partition on a running node.

#include "actors/entity/dispatch_environment.hpp"
#include "actors/entity/entity_host.hpp"

namespace understudy::entities {

class node_environment final : public dispatch_environment {
 public:
  node_environment(const entity_host& host, const hosted_service& owner, std::uint32_t partition)
      : host_(host), owner_(owner), partition_(partition) {}

  const std::string& service_name() const override { return owner_.name(); }
  dispatch_limits limits() const override;
  const detail::receiver_info* find_entity(std::string_view name) const override;
  receiver_name locate(const detail::outgoing_message& message) override;
  std::optional<std::uint32_t> partition_of(receiver_name entity,
                                            std::string_view key) const override;
  std::uint64_t writer() const override { return host_.writer_of(owner_, partition_); }
  /// With several writers, each process has channels of its own.
  std::uint32_t process() const override {
    return owner_.is_multi_writer ? 0 : static_cast<std::uint32_t>(host_.incarnation());
  }
  bool is_multi_writer() const override { return owner_.is_multi_writer; }
  std::uint64_t draw_secret() const override;
  std::uint64_t draw_nonce() const override { return host_.draw_nonce(); }
  std::uint64_t aside_bytes() const override { return owner_.index.aside_bytes(partition_); }
  std::uint64_t backlog_bytes(const std::string& destination, bool is_effect) const override {
    return owner_.index.backlog_bytes(partition_, destination, is_effect);
  }
  bool has_backlog_room(std::string_view service, std::string_view destination,
                        std::string_view entity) const override;
  bool is_reported_full(std::string_view service, const std::string& entity) const override;
  std::string find_full_service_behind(std::string_view sender, std::string_view service,
                                       std::string_view receiver) const override;
  bool admits_request(const std::string& entity) const override;
  void count_opened_request(const std::string& entity) override;
  bool remembers_crashes() const override;
  std::optional<std::string> reason_to_park(const running_work& work,
                                            queue_position position) const override;
  bool has_crashed_twice(const running_work& work) const override;
  bool postpone(work_id work, const std::string& reason) override;
  std::optional<std::string> reason_of_postponed(work_id work) const override;
  void supervise(const running_work& work, kj::FunctionParam<void()> run) override;
  void measure(const char* label, kj::FunctionParam<void()> handler) override;
  bool checks_itself() const override;
  entities::speculation* speculation() const override;
  rejection explain_exception(const detail::handler_info& handler,
                              capnp::AnyPointer::Reader request) override;
  void count(work_kind kind, message::StoredMessage::Reader work,
             std::string_view outcome) override;
  understudy::tracer* tracer() const override;
  void report_after_commit(log_token& token, work_report report) override;

 private:
  const entity_host& host_;
  const hosted_service& owner_;
  std::uint32_t partition_;
};

/// Passes the reports that wait for the log record `name` with `value`, which a local replica of
/// `owner` has just applied, to the node's log, tracer and metrics.
///
/// The reports are only in the memory of the node that ran the handler, and the first commit of
/// their token takes them. Neither another replica nor a replay of the entry can therefore repeat a
/// report.
void publish_committed_reports(const entity_host& host, const hosted_service& owner,
                               std::string_view name, std::string_view value);

}  // namespace understudy::entities
