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
  void stop() override { write("goodbye\n"); }
};

struct ordered_client : line_client {
  std::deque<us::call_result<Total>> sums;
  bool has_quit = false;

  void count(const std::string& key) override {
    has_quit |= key == "quit";
    if (!has_quit) {
      sums.push_back(call<Add>(us::ref<counter>{key}, [](auto add) { add.setAmount(1); }));
      sums.back().then([this](auto) { write_completed(); });
    }
    write_completed();
  }
  void write_completed() {
    for (; !sums.empty() && sums[0].completed(); sums.pop_front())
      write(sums[0].done() ? std::to_string(sums[0].reply().getValue()) + "\n" : "failed\n");
    if (has_quit && sums.empty()) close();
    has_quit || sums.size() >= 64 ? pause_reading() : resume_reading();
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
