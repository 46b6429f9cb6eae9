#pragma once
/// The examples of docs/write/connections.md. tests/bench/lines measures the line protocol.

#include <understudy/app.hpp>

#include "apps/samples/counter/counter.hpp"

#include <deque>

namespace counter_protocols {

namespace us = understudy;

struct line_client : us::connection {
  std::string input;

  void on_bytes(std::string_view bytes) override {
    input += bytes;
    for (auto end = input.find('\n'); end != input.npos; end = input.find('\n')) {
      count(input.substr(0, end));
      input.erase(0, end + 1);
    }
    if (input.size() > 1000) close();
  }
  virtual void count(const std::string& key) {
    call<Add>(us::ref<counter>{key}, [](auto add) {
      add.setAmount(1);
    }).then([this, key](auto sum) {
      write(key + " " + (sum.done() ? std::to_string(sum.reply().getValue()) : "failed") + "\n");
    });
  }
  void stop() { write("goodbye\n"); }
};

struct patient_client : line_client {
  std::deque<std::string> keys;

  void count(const std::string& key) override {
    keys.push_back(key);
    if (keys.size() == 1) spawn(&patient_client::count_all);
  }
  us::coroutine<> count_all() {
    pause_reading();
    while (!keys.empty()) {
      const auto total = co_await increment(keys.front());
      write(total + "\n");
      keys.pop_front();
    }
    resume_reading();
  }
  us::coroutine<std::string> increment(std::string key) {
    const auto one = [](auto add) { add.setAmount(1); };
    for (int attempt = 0; attempt < 3; ++attempt) {
      const auto sum = co_await call<Add>(us::ref<counter>{key}, one);
      if (sum.done()) co_return std::to_string(sum.reply().getValue());
      if (sum.http_status() != 503) break;  // The call may have run, or a retry cannot help.
      co_await after(std::chrono::seconds{1});
    }
    co_return "failed";
  }
};

struct frame_client : line_client {
  void on_bytes(std::string_view bytes) override {
    input += bytes;
    while (input.size() >= 2) {
      const std::size_t length = std::uint8_t(input[0]) << 8 | std::uint8_t(input[1]);
      if (length > 1000) return close();
      if (input.size() < 2 + length) return;
      count(input.substr(2, length));
      input.erase(0, 2 + length);
    }
  }
};

inline us::app counter_app() {
  return {.name = "counter",
          .services = {counter_service()},
          .actors = {us::on_each_connection<line_client>("lines"),
                     us::on_each_connection<frame_client>("frames")}};
}

}  // namespace counter_protocols
