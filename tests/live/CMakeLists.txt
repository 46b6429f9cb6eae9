understudy_test(live_ports_test LABEL unit
                SOURCES disk_test.cpp data_directory_test.cpp executor_test.cpp log_sink_test.cpp
                        stall_detector_test.cpp frame_stager_test.cpp tls_test.cpp limits_test.cpp
                LINK understudy::live)
understudy_test(live_loop_test LABEL unit SOURCES loop_test.cpp live_cluster.cpp
                LINK understudy::live)
understudy_test(live_links_test LABEL net
                SOURCES links_test.cpp hostile_peer_test.cpp monitor_links_test.cpp datagram_test.cpp busy_heartbeat_test.cpp tls_links_test.cpp live_cluster.cpp raw_peer.cpp
                LINK understudy::actors understudy::live)
understudy_test(http_server_test LABEL unit SOURCES http_server_test.cpp LINK understudy::live)
understudy_test(live_prober_test LABEL unit SOURCES prober_test.cpp LINK understudy::live)
understudy_test(dns_tcp_test LABEL unit SOURCES dns_tcp_test.cpp ../dns/sample_zone.cpp
                LINK understudy::live ${LDNS_LIBRARY})
