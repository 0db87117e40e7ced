FROM localhost/busybox:1
COPY --chmod=755 page /www/cgi-bin/
CMD ["httpd", "-f", "-p", "8080", "-h", "/www"]
