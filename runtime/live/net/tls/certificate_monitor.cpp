#include "runtime/live/net/tls/certificate_monitor.hpp"

namespace understudy {

certificate_monitor::certificate_monitor(node_ptr node, std::shared_ptr<certificate_store> store)
    : node_(std::move(node)),
      store_(std::move(store)),
      expires_at_(node_->metrics->make_gauge(
          "understudy_certificate_expiry_timestamp_seconds",
          "Unix time at which the node's certificate or its issuer expires")),
      expiring_(node_->metrics->make_gauge(
          "understudy_certificate_expiring",
          "1 if less than a third of the certificate's lifetime remains, else 0")),
      files_rejected_(node_->metrics->make_gauge(
          "understudy_certificate_files_rejected",
          "1 while the certificate files are invalid and the previous files stay in use, else 0")) {
  report_expiry();
}

void certificate_monitor::check() {
  reload();
  report_expiry();
}

void certificate_monitor::reload() {
  const auto replaced = store_->reload();

  // A single failure is normal while a tool replaces the files one after another.
  const bool is_rejected = !replaced && last_reload_failed_;
  last_reload_failed_ = !replaced;
  files_rejected_.set(is_rejected ? 1 : 0);
  if (is_rejected && rejections_.should_log(log_limiter::without_digits(replaced.error().text),
                                            node_->ports.clock->now()))
    log_event("keeps its previous certificate: " + replaced.error().text);
  if (!replaced) return;

  // The files are valid again, so the next rejection is news.
  rejections_ = {};
  if (*replaced)
    log_event("has loaded new certificate files, valid until " +
              utc_text(store_->current()->validity().not_after));
}

void certificate_monitor::report_expiry() {
  const auto now = node_->ports.clock->now();
  const auto previous =
      std::exchange(warning_, store_->expiry_warning(node_->ports.clock->wall_ms() / 1000));
  expires_at_.set(static_cast<double>(store_->current()->validity().not_after));
  expiring_.set(warning_.empty() ? 0 : 1);

  // Log a new warning at once, and repeat an unchanged one daily.
  if (warning_.empty()) return;
  if (warning_ == previous && now < repeat_warning_at_) return;
  repeat_warning_at_ = now + std::chrono::hours{24};
  log_event("needs a new certificate: " + warning_);
}

void certificate_monitor::log_event(const std::string& text) const {
  node_->ports.log->write(severity::event, node_->name + " " + text);
}

}  // namespace understudy
